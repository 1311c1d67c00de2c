package raftnet

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// quietFor is how long a call is held back that would tell a follower nothing, in units of CommitTimeout. It then leaves with the next heartbeat.
const quietFor = 16

// QuietTransport reduces the requests of a leader, and sends new entries early (see early.go).
//
// Raft sends each follower every entry immediately, and an empty request every one to two commit timeouts to announce new commits. A request
// is held while its follower is not due (see schedule.go): until the next heartbeat if there is news, and otherwise for a limited time. It is
// always sent eventually, or replaced by an early call, because Raft counts each response as a confirmation of its leadership. For
// heartbeats, see heartbeat.go.
type QuietTransport struct {
	Transport // set before raft starts
	Beats     Beats
	CanWait   func(command []byte) bool // whether followers may get a command late; set before Raft starts
	CanAsk    func(node string) bool    // whether a follower asks for entries while its readers wait; set before Raft starts
	timeout   time.Duration             // static
	heard     atomic.Pointer[time.Time] // when a leader's heartbeat arrived last; nil: never

	calls sync.WaitGroup // early ones

	mu        sync.Mutex
	followers map[raft.ServerID]*follower // guarded by mu, as all below
	schedule  schedule
	storing   uint64      // the first of the entries that are being stored, or 0
	timer     *time.Timer // for the schedule's deadline; nil before the first one
	timerAt   time.Time   // zero if the timer is not set
	stopped   bool
}

// follower is the state of the requests to another server.
type follower struct {
	address raft.ServerAddress
	// next is an empty request that repeats what the follower has acknowledged. It is zero if the latest request has failed.
	next    raft.AppendEntriesRequest
	held    chan struct{} // closed to release Raft's request; nil while none is held
	calling bool          // a request of Raft other than a heartbeat is in flight
	early   *call         // the latest one, until Raft has passed its entries
}

// isContinuedBy reports whether a request begins where the follower's latest acknowledgment ends.
func (f *follower) isContinuedBy(r *raft.AppendEntriesRequest) bool {
	return f.next.Term == r.Term && f.next.PrevLogEntry == r.PrevLogEntry
}

func (f *follower) release() {
	if f.held != nil {
		close(f.held)
		f.held = nil
	}
}

// Transport is what Raft needs from its network.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

func positionOf(r *raft.AppendEntriesRequest) position {
	return position{r.Term, r.PrevLogEntry, r.LeaderCommitIndex}
}

// NewQuietTransport returns a transport whose field Transport the caller must set before Raft starts.
func NewQuietTransport(commitTimeout time.Duration) *QuietTransport {
	return &QuietTransport{
		CanWait: func([]byte) bool { return false }, CanAsk: func(string) bool { return false },
		timeout: quietFor * commitTimeout, followers: map[raft.ServerID]*follower{},
	}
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

// AppendEntries calls a follower. It adds to args.Entries what the follower has acknowledged beyond them, and Raft continues from there.
func (t *QuietTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(args.Entries) == 0 && args.PrevLogEntry == 0 { // a heartbeat
		t.Beats.await(id)
		t.releaseNews(id)
		err := t.Transport.AppendEntries(id, target, args, resp)
		t.Beats.answered(id, err == nil)
		return err
	}
	t.hold(id, args)
	c := t.begin(id, target, args)
	if c == nil || !c.await() {
		c = &call{request: *args}
		c.run(t.Transport, id, target)
	}
	*resp = c.response
	t.end(id, args, c)
	return c.err
}

// hold waits until a follower is due.
func (t *QuietTransport) hold(id raft.ServerID, r *raft.AppendEntriesRequest) {
	t.mu.Lock()
	t.schedule.last.commit = max(t.schedule.last.commit, r.LeaderCommitIndex) // Committed is not called for barriers
	f := t.followers[id]
	if t.stopped || f == nil || !f.isContinuedBy(r) || f.early.covers(r) || t.schedule.due(id, time.Now()) {
		t.mu.Unlock()
		return
	}
	f.release() // a request of an earlier term
	held := make(chan struct{})
	f.held = held
	t.mu.Unlock()
	timer := time.NewTimer(t.Beats.roundUp(t.timeout))
	defer timer.Stop()
	select {
	case <-held:
	case <-timer.C:
	}
}

// begin notes a request of Raft, and updates its commit index. It returns the early call that covers it, or nil. It starts one if the
// request has become outdated while it was held.
func (t *QuietTransport) begin(id raft.ServerID, target raft.ServerAddress, r *raft.AppendEntriesRequest) *call {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	if f == nil {
		f = &follower{}
		t.followers[id] = f
	}
	f.release()
	f.address, r.LeaderCommitIndex = target, t.schedule.commitFor(positionOf(r))
	if f.isContinuedBy(r) && len(t.schedule.after(positionOf(r))) > len(r.Entries) {
		t.sendEarly(id, f)
	}
	f.calling = true
	if f.early.covers(r) {
		return f.early
	}
	return nil
}

// end notes the outcome of the call that has answered a request of Raft.
func (t *QuietTransport) end(id raft.ServerID, r *raft.AppendEntriesRequest, c *call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	f.next, f.calling = raft.AppendEntriesRequest{}, false
	if c.err == nil && c.response.Success {
		r.Entries = c.storedEntries(r, t.storing)
		f.next = *r
		f.next.Entries, f.next.LeaderCommitIndex = nil, c.request.LeaderCommitIndex
		if n := len(r.Entries); n > 0 {
			f.next.PrevLogEntry, f.next.PrevLogTerm = r.Entries[n-1].Index, r.Entries[n-1].Term
			t.schedule.timed(id, c.took)
		}
	}
	if !f.early.covers(&f.next) {
		f.early = nil
	}
	t.schedule.of(id).has = positionOf(&f.next)
	t.sendDue()
}

// releaseNews lets a held request leave with a heartbeat, if there is anything to tell.
func (t *QuietTransport) releaseNews(id raft.ServerID) {
	canAsk := t.CanAsk(string(id))
	t.mu.Lock()
	defer t.mu.Unlock()
	t.schedule.of(id).canAsk = canAsk
	if f := t.followers[id]; f != nil && t.schedule.hasNews(id) {
		f.release()
	}
}

// sendDue must follow each change of the schedule. mu is held.
func (t *QuietTransport) sendDue() {
	if len(t.followers) == 0 || t.stopped {
		return
	}
	now := time.Now()
	for id, f := range t.followers {
		if t.schedule.due(id, now) {
			if t.storing != 0 {
				t.sendEarly(id, f)
			}
			f.release()
		}
	}
	deadline := t.schedule.deadline(now)
	switch {
	case deadline.Equal(t.timerAt):
	case deadline.IsZero():
		t.timer.Stop()
	case t.timer == nil:
		t.timer = time.AfterFunc(deadline.Sub(now), func() { t.update(func(*schedule) {}) })
	default:
		t.timer.Reset(deadline.Sub(now))
	}
	t.timerAt = deadline
}

// update changes the schedule, and sends what has become due.
func (t *QuietTransport) update(change func(*schedule)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.schedule)
	t.sendDue()
}

// Committed is called when an entry is committed.
func (t *QuietTransport) Committed(entry uint64) {
	t.update(func(s *schedule) { s.last.commit = max(s.last.commit, entry) })
}

// Flush sends every follower the entries that exist now, and announces their commit, without waiting for a heartbeat.
func (t *QuietTransport) Flush() {
	t.update(func(s *schedule) { s.urgent = s.last.entry })
}

// Asked makes a follower get every entry and commit immediately, for some time.
func (t *QuietTransport) Asked(node string, d time.Duration) {
	t.update(func(s *schedule) { s.of(raft.ServerID(node)).askedFor = time.Now().Add(d) })
}

// SetVoters is called with the voters except this node, whenever they may have changed.
func (t *QuietTransport) SetVoters(nodes []string) {
	t.update(func(s *schedule) {
		s.voters = nil
		for _, node := range nodes {
			s.voters = append(s.voters, raft.ServerID(node))
		}
	})
}

// Release sends the delayed requests. It is called when the leader may have changed.
func (t *QuietTransport) Release() {
	done := t.Beats.hurry()
	defer done()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.releaseAll()
}

// Stop sends the delayed requests, and delays no further ones.
func (t *QuietTransport) Stop() {
	t.Beats.hurry() // for the rest of the transport's life
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.releaseAll()
}

// releaseAll lets all go on that wait; mu is held.
func (t *QuietTransport) releaseAll() {
	for _, f := range t.followers {
		f.release()
	}
}

// Confirmed returns the last entry that a follower has acknowledged in a term, or 0 if its latest response was a failure.
func (t *QuietTransport) Confirmed(id string, term uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.followers[raft.ServerID(id)]; f != nil && f.next.Term == term {
		return f.next.PrevLogEntry
	}
	return 0
}
