package raftstore

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/raftnet"
)

// voteGuard applies a votePolicy to the elections of one Store. It is safe for concurrent use.
type voteGuard struct {
	otherVoters func() (voters []string, known bool) // known is false until Raft runs
	current     atomic.Bool                          // policy.trust is trustCurrent
	verified    chan struct{}                        // closed when current is set

	mu     sync.Mutex
	policy votePolicy
}

func newVoteGuard(initial trust, wait time.Duration, otherVoters func() ([]string, bool)) *voteGuard {
	g := &voteGuard{
		otherVoters: otherVoters, verified: make(chan struct{}),
		policy: votePolicy{trust: initial, wait: wait, reports: map[string]peerReport{}},
	}
	if initial == trustCurrent {
		g.caughtUp(0)
	}
	return g
}

// with calls fn with exclusive access to the policy.
func (g *voteGuard) with(fn func(*votePolicy)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	fn(&g.policy)
}

func (g *voteGuard) caughtUp(term uint64) {
	if g.current.Load() {
		return
	}
	g.with(func(p *votePolicy) {
		p.caughtUp(term)
		if !g.current.Swap(true) {
			close(g.verified)
		}
	})
}

func (g *voteGuard) noteContact() { g.with(func(p *votePolicy) { p.noteContact(time.Now()) }) }

// allowsPreVote ignores the term: a candidate raises its term only after it wins a pre-vote.
func (g *voteGuard) allowsPreVote(candidate logPosition) (ok bool) {
	if g.current.Load() {
		return true
	}
	voters, known := g.otherVoters()
	g.with(func(p *votePolicy) { ok = known && p.allows(candidate, voters, time.Now()) })
	return ok
}

func (g *voteGuard) allowsVote(r *raft.RequestVoteRequest) (ok bool) {
	g.with(func(p *votePolicy) { ok = r.Term >= p.minTerm })
	return ok && g.allowsPreVote(logPosition{r.LastLogTerm, r.LastLogIndex})
}

// guardedTransport applies a voteGuard and a resendFilter to Raft's network traffic, and tells a witness what other servers have stored.
type guardedTransport struct {
	raftnet.Transport
	votes   *voteGuard
	witness *witness
	resends resendFilter

	requests chan raft.RPC // incoming requests that passed the guard
	closed   chan struct{}
	closing  sync.Once
	running  sync.WaitGroup
}

// newGuardedTransport starts a goroutine that runs until Close.
func newGuardedTransport(network raftnet.Transport, votes *voteGuard, w *witness, f resendFilter) *guardedTransport {
	t := &guardedTransport{Transport: network, votes: votes, witness: w, resends: f, requests: make(chan raft.RPC), closed: make(chan struct{})}
	t.running.Go(func() {
		for {
			select {
			case rpc := <-network.Consumer():
				t.receive(rpc)
			case <-t.closed:
				return
			}
		}
	})
	return t
}

func (t *guardedTransport) Consumer() <-chan raft.RPC { return t.requests }

func (t *guardedTransport) Close() error {
	t.closing.Do(func() { close(t.closed) })
	t.running.Wait()
	return t.Transport.Close()
}

func (t *guardedTransport) receive(rpc raft.RPC) {
	switch r := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		t.votes.noteContact()
		if !t.votes.allowsPreVote(logPosition{r.LastLogTerm, r.LastLogIndex}) {
			rpc.Respond(&raft.RequestPreVoteResponse{Term: r.Term}, nil)
			return
		}
	case *raft.RequestVoteRequest:
		t.votes.noteContact()
		if !t.votes.allowsVote(r) {
			rpc.Respond(&raft.RequestVoteResponse{Term: r.Term}, nil)
			return
		}
	case *raft.AppendEntriesRequest:
		t.witness.saw(string(r.ID), r.LeaderCommitIndex)
		r.LeaderCommitIndex = provenCommitIndex(r) // a leader of an earlier release has not limited it
		catchesUp := !t.votes.current.Load() && endsLeadersLog(r)
		if t.resends.rejectOldEntries(rpc, r) {
			return
		}
		t.resends.skipCompacted(r)
		if t.resends.followsOnlySnapshot(r) {
			t.awaitIdle()
			if err := t.resends.continueSnapshot(r); err != nil {
				rpc.Respond(&raft.AppendEntriesResponse{}, err)
				return
			}
		}
		if catchesUp {
			t.receiveLastBatch(rpc, r.Term)
			return
		}
	case *raft.InstallSnapshotRequest:
		t.awaitIdle()
		if !t.resends.answerOldSnapshot(rpc, r) {
			t.deliver(rpc)
			t.awaitIdle() // the next request is compared with this snapshot
		}
		return
	}
	t.deliver(rpc)
}

// endsLeadersLog reports whether a follower that accepts r has the leader's whole log. A leader sends full batches until then.
func endsLeadersLog(r *raft.AppendEntriesRequest) bool {
	heartbeat := r.PrevLogEntry == 0 && len(r.Entries) == 0
	return !heartbeat && len(r.Entries) < appendEntriesMax
}

// receiveLastBatch delivers a request and lifts the guard if Raft accepts it.
func (t *guardedTransport) receiveLastBatch(rpc raft.RPC, term uint64) {
	answered := make(chan raft.RPCResponse, 1)
	t.deliver(raft.RPC{Command: rpc.Command, RespChan: answered})
	select {
	case answer := <-answered:
		if r, ok := answer.Response.(*raft.AppendEntriesResponse); ok && answer.Error == nil && r.Success {
			t.votes.caughtUp(term)
		}
		rpc.Respond(answer.Response, answer.Error)
	case <-t.closed:
	}
}

// awaitIdle returns when Raft has finished the previous request. It delivers an empty one, which Raft rejects without any effect.
func (t *guardedTransport) awaitIdle() {
	t.deliver(raft.RPC{RespChan: make(chan raft.RPCResponse, 1)})
}

func (t *guardedTransport) deliver(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.closed:
	}
}

// RequestPreVote is sent even while this node may not be elected. It changes nothing, and shows both sides that they are in contact.
func (t *guardedTransport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.Transport.RequestPreVote(id, target, r, resp); err != nil {
		return err
	}
	t.votes.noteContact()
	resp.Granted = resp.Granted && t.votes.allowsPreVote(logPosition{r.LastLogTerm, r.LastLogIndex})
	return nil
}

func (t *guardedTransport) RequestVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if !t.votes.allowsVote(r) {
		*resp = raft.RequestVoteResponse{Term: r.Term}
		return nil
	}
	return t.Transport.RequestVote(id, target, r, resp)
}

func (t *guardedTransport) AppendEntries(id raft.ServerID, target raft.ServerAddress, r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.votes.caughtUp(r.Term)                                          // only a leader sends entries
	had := t.witness.index(string(id))                                // read first: another request may raise it before this answer arrives
	if proven := provenCommitIndex(r); proven < r.LeaderCommitIndex { // a follower of an earlier release does not limit it
		limited := *r
		limited.LeaderCommitIndex = proven
		r = &limited
	}
	if err := t.Transport.AppendEntries(id, target, r, resp); err != nil {
		return err
	}
	if resp.LastLog < had {
		t.witness.reportLoss(string(id), had, resp.LastLog)
	}
	if resp.Success {
		t.witness.saw(string(id), r.LeaderCommitIndex)
	}
	return nil
}

// keyLastVoteTerm of the stable store belongs to Raft.
var keyLastVoteTerm = []byte("LastVoteTerm")

var errVoteWithheld = errors.New("this node has lost Raft state and cannot elect itself")

// guardedVotes keeps a node that has lost state from electing itself when it is, or believes that it is, the only voter. That election
// needs no network, but Raft abandons it if the vote cannot be stored.
type guardedVotes struct {
	raft.StableStore
	votes *voteGuard
}

func (g guardedVotes) SetUint64(key []byte, value uint64) error {
	if string(key) == string(keyLastVoteTerm) {
		if voters, known := g.votes.otherVoters(); known && len(voters) == 0 && !g.votes.allowsPreVote(logPosition{}) {
			return errVoteWithheld
		}
	}
	return g.StableStore.SetUint64(key, value)
}
