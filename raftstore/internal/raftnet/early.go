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

// call is a request with its outcome. An early one has entries that Raft has not asked to send yet.
type call struct {
	request raft.AppendEntriesRequest
	done    chan struct{} // of an early call; closed when the fields below are set

	response raft.AppendEntriesResponse
	err      error
	at       time.Time
	took     time.Duration
}

func (c *call) run(network Transport, id raft.ServerID, target raft.ServerAddress) {
	began := time.Now()
	c.err = network.AppendEntries(id, target, &c.request, &c.response)
	c.at = time.Now()
	c.took = c.at.Sub(began)
}

func lastEntry(r *raft.AppendEntriesRequest) uint64 { return r.PrevLogEntry + uint64(len(r.Entries)) }

// covers reports whether an early call includes a request, so that the follower would answer both alike.
func (c *call) covers(r *raft.AppendEntriesRequest) bool {
	return c != nil && c.request.Term == r.Term && c.request.PrevLogEntry <= r.PrevLogEntry && r.PrevLogEntry < lastEntry(&c.request) &&
		lastEntry(r) <= lastEntry(&c.request)
}

// storedEntries returns the entries of a request that the call covers, and the call's further ones that Raft can already read from its log.
// storing is the first entry that it cannot, or 0.
func (c *call) storedEntries(r *raft.AppendEntriesRequest, storing uint64) []*raft.Log {
	entries := c.request.Entries[r.PrevLogEntry-c.request.PrevLogEntry:]
	n := len(r.Entries)
	for n < len(entries) && (storing == 0 || entries[n].Index < storing) {
		n++
	}
	return entries[:n:n]
}

// await waits for the response, and reports whether it is fresh.
func (c *call) await() bool {
	<-c.done
	return time.Since(c.at) <= earlyFresh
}

// Storing is called before entries are stored, and returns the function to call afterward. It sends them to the followers that are due.
func (t *QuietTransport) Storing(entries []*raft.Log) (stored func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.storing = entries[0].Index
	for _, e := range entries {
		t.schedule.add(e, e.Type != raft.LogCommand || !t.CanWait(e.Data))
	}
	t.sendDue()
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.storing = 0
	}
}

// sendEarly sends the rest of the log, if it continues what the follower has acknowledged in its term. That term is one in which this node
// has led, which is not true of every entry that it stores. mu is held.
func (t *QuietTransport) sendEarly(id raft.ServerID, f *follower) {
	entries := t.schedule.after(positionOf(&f.next))
	if t.stopped || entries == nil || f.calling || f.early.covers(&f.next) {
		return
	}
	c, address := &call{request: f.next, done: make(chan struct{})}, f.address
	c.request.Entries, c.request.LeaderCommitIndex = entries, t.schedule.commitFor(positionOf(&f.next))
	f.early = c
	t.calls.Go(func() {
		defer close(c.done)
		stack.Grow()
		c.run(t.Transport, id, address)
	})
}

// Close closes the transport and waits for the early calls. Call Stop and close the network first.
func (t *QuietTransport) Close() error {
	err := t.Transport.Close()
	t.calls.Wait()
	return err
}
