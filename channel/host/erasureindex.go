package host

import (
	"maps"
	"sync"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// erasureIndex implements channel.Erasures. Every write of a job consults it, so a lookup does not depend on the number of erasures.
type erasureIndex struct {
	mu     sync.RWMutex
	latest map[erasureScope]erasureTimes
}

// erasureScope is what an erasure selects. client is a frame.ClientDigest. An empty name or client selects all.
type erasureScope struct{ app, name, client string }

type erasureTimes struct {
	untilMs int64
	applied time.Time
}

// add records an erasure, and drops those that are older than deletedKept.
func (x *erasureIndex) add(f *channel.Forgotten) {
	if f.Purge { // the jobs of a deleted app cannot write
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.latest == nil {
		x.latest = map[erasureScope]erasureTimes{}
	}
	now, scope := time.Now(), erasureScope{f.App, f.Name, frame.ClientDigest(f.ClientID)}
	maps.DeleteFunc(x.latest, func(_ erasureScope, old erasureTimes) bool { return now.Sub(old.applied) > deletedKept })
	x.latest[scope] = erasureTimes{max(f.UntilMs, x.latest[scope].untilMs), now}
}

// Erased implements channel.Erasures.
func (x *erasureIndex) Erased(app, name string, origin frame.Origin) bool {
	askedMs, client, ok := origin.Parse()
	if !ok {
		return false
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, scope := range [...]erasureScope{{app, name, client}, {app, name, ""}, {app, "", client}, {app, "", ""}} {
		if times, found := x.latest[scope]; found && askedMs <= times.untilMs {
			return true
		}
	}
	return false
}
