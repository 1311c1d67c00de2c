package raftnet

import (
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/actor/std/stack"
)

// Raft's leader stores new entries first and replicates them afterward, so a commit would wait for two syncs in sequence. QuietTransport
// therefore sends the entries to idle followers while the leader stores them, as section 10.2.1 of Ongaro's dissertation allows. When Raft
// then makes its own request, it receives the response to that early call.
//
// Raft still counts the leader's copy only after its sync. If the leader crashes before, followers have entries that it lacks, which is
// safe: it can never lead in that term again, so no other entries get the same index and term.

// earlyFresh is for how long the response to an early call may be passed to Raft, which takes it as a confirmation of its leadership at
// that moment. It is small compared with the margin between the leader's lease and the followers' timeout.
const earlyFresh = 10 * time.Millisecond

// earlyCall is a request with entries that the leader had not stored yet.
type earlyCall struct {
	request raft.AppendEntriesRequest
	done    chan struct{} // closed when the fields below are set

	response raft.AppendEntriesResponse
	err      error
	at       time.Time
}

// covers reports whether the call includes a request, so that the follower would answer both alike.
func (c *earlyCall) covers(r *raft.AppendEntriesRequest) bool {
	return c != nil && c.request.Term == r.Term && c.request.PrevLogEntry == r.PrevLogEntry && len(c.request.Entries) >= len(r.Entries)
}

// await waits for the response, and reports whether it is fresh.
func (c *earlyCall) await() bool {
	<-c.done
	return time.Since(c.at) <= earlyFresh
}

// Storing is called before entries are stored, and returns the function to call afterward. It also releases the delayed requests.
func (t *QuietTransport) Storing(entries []*raft.Log) (stored func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entry, t.storing = entries[len(entries)-1].Index, entries
	for _, e := range entries {
		if e.Type != raft.LogCommand { // a configuration takes effect on receipt, so the leader must have it first
			t.storing = nil
		}
	}
	for id, f := range t.followers {
		t.sendEarly(id, f)
	}
	t.wake()
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.storing = nil
	}
}

// sendEarly sends the entries that are being stored, if they continue what the follower has acknowledged in their term. That term is one
// in which this node has led, which is not true of every entry that it stores. mu is held.
func (t *QuietTransport) sendEarly(id raft.ServerID, f *follower) {
	if t.stopped || t.storing == nil || f.calling || f.next.Term != t.storing[0].Term || f.next.PrevLogEntry+1 != t.storing[0].Index ||
		f.early.covers(&f.next) {
		return
	}
	c, address := &earlyCall{request: f.next, done: make(chan struct{})}, f.address
	c.request.Entries, c.request.LeaderCommitIndex = t.storing, max(f.next.LeaderCommitIndex, t.commit)
	f.early = c
	t.calls.Go(func() {
		defer close(c.done)
		stack.Grow()
		c.err = t.Transport.AppendEntries(id, address, &c.request, &c.response)
		c.at = time.Now()
	})
}

// Close closes the transport and waits for the early calls. Call Stop and close the network first.
func (t *QuietTransport) Close() error {
	err := t.Transport.Close()
	t.calls.Wait()
	return err
}
