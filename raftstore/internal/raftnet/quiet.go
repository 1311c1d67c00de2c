package raftnet

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// quietFor is how long a call is held back that would tell a follower nothing, in units of CommitTimeout.
const quietFor = 8

// QuietTransport reduces the requests of an idle leader.
//
// Raft sends each follower an empty request every one to two commit timeouts, to announce new commits. Most of them repeat what the
// follower has acknowledged. Such a request is delayed until there is news, or for a limited time. It is always sent eventually, and
// never answered locally, because Raft counts each response as a confirmation of its leadership. Heartbeats are never delayed.
type QuietTransport struct {
	Transport                           // set before raft starts
	timeout   time.Duration             // static
	heard     atomic.Pointer[time.Time] // when a leader's heartbeat arrived last; nil: never

	mu      sync.Mutex
	told    map[raft.ServerID]position // confirmed by the follower last; guarded by mu, as all below
	entry   uint64                     // last one that was, or is about to be, stored here
	commit  uint64                     // last entry known to be committed
	news    chan struct{}              // closed when one of them changes; nil while nobody waits
	stopped bool
}

// Transport is what Raft needs from its network.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// position is what a call tells a follower: up to where its log has to agree, and how much of it is committed.
type position struct{ term, entry, commit uint64 }

// NewQuietTransport returns a transport whose field Transport the caller must set before Raft starts.
func NewQuietTransport(commitTimeout time.Duration) *QuietTransport {
	return &QuietTransport{timeout: quietFor * commitTimeout, told: map[raft.ServerID]position{}}
}

// SetHeartbeatHandler has raft answer heartbeats, and notes each before that: where the disk hangs, raft may not come to answer.
func (t *QuietTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		now := time.Now()
		t.heard.Store(&now)
		handle(rpc)
	})
}

// HeardWithin reports whether a leader's heartbeat has arrived within the last d.
func (t *QuietTransport) HeardWithin(d time.Duration) bool {
	at := t.heard.Load()
	return at != nil && time.Since(*at) <= d
}

// AppendEntries calls a follower.
func (t *QuietTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	tells := position{args.Term, args.PrevLogEntry, args.LeaderCommitIndex}
	if tells.entry == 0 && len(args.Entries) == 0 { // a heartbeat
		return t.Transport.AppendEntries(id, target, args, resp)
	}
	if n := len(args.Entries); n > 0 {
		tells.entry = args.Entries[n-1].Index
	} else {
		t.hold(id, tells)
	}
	err := t.Transport.AppendEntries(id, target, args, resp)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil && resp.Success {
		t.told[id] = tells
	} else {
		delete(t.told, id)
	}
	return err
}

// hold waits while a follower knows all that there is to tell.
func (t *QuietTransport) hold(id raft.ServerID, tells position) {
	t.mu.Lock()
	if t.stopped || t.told[id] != tells || t.entry > tells.entry || t.commit > tells.commit {
		t.mu.Unlock()
		return
	}
	if t.news == nil {
		t.news = make(chan struct{})
	}
	news := t.news
	t.mu.Unlock()
	timer := time.NewTimer(t.timeout)
	defer timer.Stop()
	select {
	case <-news:
	case <-timer.C:
	}
}

// Storing is called before an entry is stored. It releases the delayed requests, so that they have finished when the leader's disk has
// the entry.
func (t *QuietTransport) Storing(entry uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entry = entry
	t.wake()
}

// Committed is called when an entry is committed.
func (t *QuietTransport) Committed(entry uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.commit = max(t.commit, entry)
	t.wake()
}

// Release sends the delayed requests. It is called when the leader may have changed.
func (t *QuietTransport) Release() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.wake()
}

// Stop sends the delayed requests, and delays no further ones.
func (t *QuietTransport) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.wake()
}

// wake lets all go on that wait; mu is held.
func (t *QuietTransport) wake() {
	if t.news != nil {
		close(t.news)
		t.news = nil
	}
}

// Confirmed returns the last entry that a follower is known to have, or 0 if its latest response was a failure.
func (t *QuietTransport) Confirmed(id string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.told[raft.ServerID(id)].entry
}
