package raftstore

import (
	"errors"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/raftnet"
)

var errAbdicated = errors.New("this node gave up leadership because of its disk")

// Abdicate gives up leadership without using the disk, and keeps this node from being elected until Reinstate. An orderly transfer
// is impossible while Raft's main loop waits for a write, and heartbeats come from other goroutines, so the followers would never
// elect another leader. Abdicate stops all outgoing Raft requests and tells the most up-to-date of the successors to start an
// election. The node still follows the log and votes, as far as its disk allows, and a hung write no longer stops it.
func (s *Store) Abdicate(successors []string) {
	if s.gate.closed.Swap(true) || s.raft.State() != raft.Leader {
		return
	}
	s.gate.closing.fire()
	nudge(s.leaderMoved)
	var best ServerInfo
	for _, server := range s.membership.Servers() {
		for _, id := range successors {
			if server.ID == id && server.Voter && (best.ID == "" || s.calls.Confirmed(id) > s.calls.Confirmed(best.ID)) {
				best = server
			}
		}
	}
	if best.ID == "" {
		return // the followers elect a leader when they miss the heartbeats, as they do if the request below fails
	}
	s.log.Warn("giving up leadership because the disk is not responding", "successor", best.ID)
	self := []byte(s.config.NodeID)
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: self, Addr: self}}
	s.spawnLoop(func() {
		if err := s.calls.TimeoutNow(raft.ServerID(best.ID), raft.ServerAddress(best.Addr), request, &raft.TimeoutNowResponse{}); err != nil {
			s.log.Info("the successor could not be told to start an election", "successor", best.ID, "error", err)
		}
	})
}

// Reinstate undoes Abdicate.
func (s *Store) Reinstate() {
	if s.gate.closed.Swap(false) {
		nudge(s.leaderMoved)
	}
}

// leadershipGate is a transport that, while closed, fails the requests which only leaders and candidates send.
type leadershipGate struct {
	raftnet.Transport
	closed  atomic.Bool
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
