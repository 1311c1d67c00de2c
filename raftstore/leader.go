package raftstore

import (
	"context"

	"github.com/hashicorp/raft"
)

// Leader is the node id of the leader as far as this node knows, or "".
func (s *Store) Leader() string {
	if s.mirror != nil {
		return s.mirror.current.Load().Leader
	}
	_, id := s.raft.LeaderWithID()
	if string(id) == s.config.NodeID && s.gate.closed.Load() {
		return ""
	}
	return string(id)
}

// IsLeader reports whether this node believes that it leads. Use Verify before relying on it.
func (s *Store) IsLeader() bool { return s.raft.State() == raft.Leader && !s.gate.closed.Load() }

// Term is raft's present term.
func (s *Store) Term() uint64 {
	if s.mirror != nil {
		return s.mirror.current.Load().Term
	}
	return s.raft.CurrentTerm()
}

// LeaderChanged is sent to (capacity 1, never waiting) when leader or term may have changed. One reader.
func (s *Store) LeaderChanged() <-chan struct{} { return s.leaderChanged }

// Verify asks a majority of the servers whether this node leads still. Raft counts those without a vote as well: where there
// are any, a leader without a majority of the voters is found out when its LeaderLease ends, at the latest.
func (s *Store) Verify(ctx context.Context) error {
	defer s.priority.begin()()
	return s.op("verify leadership", s.await(ctx, func() error { return s.calls.Beats.VerifyLeader(s.raft) }))
}
