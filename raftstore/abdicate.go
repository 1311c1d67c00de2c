package raftstore

import (
	"errors"
	"io"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/raftnet"
)

var errAbdicated = errors.New("this node gave up leadership")

// abdication is a reason why a node must not lead.
type abdication uint32

const (
	badDisk abdication = 1 << iota
	stalledLeader
)

// abdications is a set that is safe for concurrent use.
type abdications struct{ bits atomic.Uint32 }

// Load reports whether there is any reason.
func (a *abdications) Load() bool { return a.bits.Load() != 0 }

func (a *abdications) has(reason abdication) bool { return a.bits.Load()&uint32(reason) != 0 }

// Abdicate gives up leadership without using the disk, and keeps this node from being elected until Reinstate. An orderly transfer
// is impossible while Raft's main loop waits for a write, and heartbeats come from other goroutines, so the followers would never
// elect another leader. Abdicate stops all outgoing Raft requests and tells the most up-to-date of the successors to start an
// election. The node still follows the log and votes, as far as its disk allows, and a hung write no longer stops it.
func (s *Store) Abdicate(successors []string) {
	successor := s.abdicate(badDisk, successors)
	if successor != "" {
		s.log.Warn("giving up leadership because the disk is not responding", "successor", successor)
	}
}

// abdicate returns the node that it has asked to start an election, if any.
func (s *Store) abdicate(reason abdication, successors []string) (successor string) {
	before := s.gate.closed.bits.Or(uint32(reason))
	if before != 0 || s.raft.State() != raft.Leader {
		return ""
	}
	s.gate.closing.fire()
	s.leaderMoved.Raise()
	var best raft.Server
	term := s.Term()
	for _, voter := range s.node.OtherVoters() {
		if slices.Contains(successors, string(voter.ID)) && (best.ID == "" || s.calls.Confirmed(string(voter.ID), term) > s.calls.Confirmed(string(best.ID), term)) {
			best = voter
		}
	}
	if best.ID == "" {
		return "" // the followers elect a leader when they miss the heartbeats, as they do if the request below fails
	}
	s.spawnLoop(func() {
		if err := s.node.StartElection(best); err != nil {
			s.log.Info("the successor could not be told to start an election", "successor", best.ID, "error", err)
		}
	})
	return string(best.ID)
}

// Reinstate undoes Abdicate.
func (s *Store) Reinstate() { s.reinstate(badDisk) }

func (s *Store) reinstate(reason abdication) {
	before := s.gate.closed.bits.And(^uint32(reason))
	if before == uint32(reason) {
		s.leaderMoved.Raise()
	}
}

// leadershipGate is a transport that, while closed, fails the requests which only leaders and candidates send.
type leadershipGate struct {
	raftnet.Transport
	closed  abdications
	closing signal      // fired when a leader abdicates
	leads   func() bool // Raft's state is Leader
}

// SetHeartbeatHandler rejects the successor's heartbeats until Raft's main loop has stepped down. That loop waits for the disk,
// so the heartbeats would otherwise wait with it.
func (g *leadershipGate) SetHeartbeatHandler(handle func(raft.RPC)) {
	g.Transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		if g.closed.Load() && g.leads() {
			rpc.Respond(&raft.AppendEntriesResponse{}, errAbdicated)
			return
		}
		handle(rpc)
	})
}

func (g *leadershipGate) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if g.closed.Load() {
		return errAbdicated
	}
	return g.Transport.AppendEntries(id, target, args, resp)
}

func (g *leadershipGate) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if g.closed.Load() {
		return errAbdicated
	}
	return g.Transport.InstallSnapshot(id, target, args, resp, data)
}

func (g *leadershipGate) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if g.closed.Load() {
		return errAbdicated
	}
	return g.Transport.RequestVote(id, target, args, resp)
}

func (g *leadershipGate) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if g.closed.Load() {
		return errAbdicated
	}
	return g.Transport.RequestPreVote(id, target, args, resp)
}
