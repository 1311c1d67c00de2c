package votes

import (
	"sync"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/raftnet"
)

// MaxAppendEntries must be Raft's limit for the entries in one request, because a shorter request shows that a follower has caught up.
// So many full entries have 2 MB.
const MaxAppendEntries = 32

// Transport applies a Guard and a ResendFilter to Raft's network traffic, and tells a Witness what other servers have stored.
type Transport struct {
	raftnet.Transport
	votes   *Guard
	witness *Witness
	resends ResendFilter

	requests chan raft.RPC // incoming requests that passed the guard
	closed   chan struct{}
	closing  sync.Once
	running  sync.WaitGroup
}

// NewTransport starts a goroutine that runs until Close.
func NewTransport(network raftnet.Transport, votes *Guard, w *Witness, f ResendFilter) *Transport {
	t := &Transport{Transport: network, votes: votes, witness: w, resends: f, requests: make(chan raft.RPC), closed: make(chan struct{})}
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

func (t *Transport) Consumer() <-chan raft.RPC { return t.requests }

func (t *Transport) Close() error {
	t.closing.Do(func() { close(t.closed) })
	t.running.Wait()
	return t.Transport.Close()
}

func (t *Transport) receive(rpc raft.RPC) {
	switch r := rpc.Command.(type) {
	case *raft.RequestPreVoteRequest:
		t.votes.noteContact()
		if !t.votes.allowsPreVote(disk.Position{Term: r.LastLogTerm, Index: r.LastLogIndex}) {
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
		t.witness.Saw(string(r.ID), r.LeaderCommitIndex)
		r.LeaderCommitIndex = provenCommitIndex(r) // as the Raft paper requires of a follower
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
	return !heartbeat && len(r.Entries) < MaxAppendEntries
}

// receiveLastBatch delivers a request and lifts the guard if Raft accepts it.
func (t *Transport) receiveLastBatch(rpc raft.RPC, term uint64) {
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
func (t *Transport) awaitIdle() {
	t.deliver(raft.RPC{RespChan: make(chan raft.RPCResponse, 1)})
}

func (t *Transport) deliver(rpc raft.RPC) {
	select {
	case t.requests <- rpc:
	case <-t.closed:
	}
}

// RequestPreVote is sent even while this node may not be elected. It changes nothing, and shows both sides that they are in contact.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.Transport.RequestPreVote(id, target, r, resp); err != nil {
		return err
	}
	t.votes.noteContact()
	resp.Granted = resp.Granted && t.votes.allowsPreVote(disk.Position{Term: r.LastLogTerm, Index: r.LastLogIndex})
	return nil
}

func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if !t.votes.allowsVote(r) {
		*resp = raft.RequestVoteResponse{Term: r.Term}
		return nil
	}
	return t.Transport.RequestVote(id, target, r, resp)
}

func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	t.votes.caughtUp(r.Term)                                          // only a leader sends entries
	had := t.witness.Index(string(id))                                // read first: another request may raise it before this answer arrives
	if proven := provenCommitIndex(r); proven < r.LeaderCommitIndex { // the witness may record only what this request proves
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
		t.witness.Saw(string(id), r.LeaderCommitIndex)
	}
	return nil
}
