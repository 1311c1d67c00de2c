package jobs

import (
	"cmp"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/history"
	"innkeeper/cluster/tables"
	"innkeeper/transport/auth"
	"innkeeper/transport/gateway"
)

const (
	// A new stream receives the erasures of the last erasureReplay, because its worker may have missed them while it reconnected.
	erasureReplay = 5 * time.Minute
	// maxReplayBytes bounds those erasures, for all apps together.
	maxReplayBytes = 64 << 10
)

// erasureNotice is a line that makes a worker cancel the erased questions that it already holds.
type erasureNotice struct {
	app, channel string
	untilMs      int64
	line         []byte
}

func noticeOf(f *history.Forgotten) erasureNotice {
	e := event{Type: "erased", Channel: f.Name, Sender: frame.ClientDigest(f.ClientID), TimeMs: f.UntilMs}
	return erasureNotice{f.App, f.Name, f.UntilMs, appendLine(nil, e)}
}

// sendTo does not reveal the name of a channel to a key that cannot work on it.
func (n erasureNotice) sendTo(conn *gateway.Conn) {
	if n.channel == "" || conn.Identity().Capability.Allows(n.channel, auth.Work) {
		conn.Send(func(dst []byte) []byte { return append(dst, n.line...) })
	}
}

// erasures passes erasures to the streams of this node. The zero value is ready for use.
type erasures struct {
	mu      sync.Mutex
	streams map[string][]*gateway.Conn // by app
	recent  []erasureNotice
}

// ApplyDeletions notifies workers of the changes in the table of deletions. A repeated notice is harmless.
func (a *API) ApplyDeletions(changes tables.Changes) {
	e, sinceMs := &a.erasures, a.replayStartMs()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, row := range slices.SortedFunc(slices.Values(changes.Written), byVersion) {
		var f history.Forgotten
		if json.Unmarshal(row.Value, &f) != nil || f.UntilMs < sinceMs {
			continue
		}
		if f.Purge { // a later app with this ID must not learn the names of the channels
			e.recent = slices.DeleteFunc(e.recent, func(n erasureNotice) bool { return n.app == f.App })
			continue
		}
		notice := noticeOf(&f)
		e.recent = append(e.recent, notice)
		for _, conn := range e.streams[f.App] {
			notice.sendTo(conn)
		}
	}
	e.trim(sinceMs)
}

func byVersion(a, b tables.Row) int { return cmp.Compare(a.Version, b.Version) }

func (a *API) replayStartMs() int64 { return a.Keys.Clock.Earliest().Add(-erasureReplay).UnixMilli() }

// trim drops the notices that are too old, or exceed maxReplayBytes. The caller holds e.mu.
func (e *erasures) trim(sinceMs int64) {
	e.recent = slices.DeleteFunc(e.recent, func(n erasureNotice) bool { return n.untilMs < sinceMs })
	bytes := 0
	for i, n := range slices.Backward(e.recent) {
		bytes += len(n.line)
		if bytes > maxReplayBytes {
			e.recent = slices.Clone(e.recent[i+1:])
			return
		}
	}
}

func (e *erasures) subscribe(app string, conn *gateway.Conn, sinceMs int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.streams == nil {
		e.streams = map[string][]*gateway.Conn{}
	}
	e.streams[app] = append(e.streams[app], conn)
	e.trim(sinceMs)
	for _, notice := range e.recent {
		if notice.app == app {
			notice.sendTo(conn)
		}
	}
}

func (e *erasures) unsubscribe(app string, conn *gateway.Conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	rest := slices.DeleteFunc(e.streams[app], func(other *gateway.Conn) bool { return other == conn })
	if len(rest) == 0 {
		delete(e.streams, app)
	} else {
		e.streams[app] = rest
	}
}
