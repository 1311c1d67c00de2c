package raftstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/leadership"
)

// ErrNoSuccessor refuses a leadership transfer. This node still leads.
var ErrNoSuccessor = leadership.ErrNoSuccessor

// CaughtUp reports whether this node leads and has applied an entry of its own term, and therefore all entries of earlier leaders. Unlike
// Store.ReadIndex, it costs no entry and does not detect that another node has become the leader since.
func (m *Membership) CaughtUp() bool {
	term := m.store.machine.term.Load()
	return m.store.IsLeader() && m.store.Term() == term
}

// Transfer passes leadership to a voter that has caught up. Leader only.
func (m *Membership) Transfer(ctx context.Context) error {
	return m.store.op("transfer leadership", m.transferToAny(ctx, m.store.node.OtherVoters()))
}

// TransferTo passes leadership to one voter, if it has caught up. Leader only.
func (m *Membership) TransferTo(ctx context.Context, id string) error {
	voters := slices.DeleteFunc(m.store.node.OtherVoters(), func(s raft.Server) bool { return string(s.ID) != id })
	if len(voters) == 0 {
		return fmt.Errorf("transfer leadership: %w: node %s is not one of the other voters", ErrInvalid, id)
	}
	return m.store.op("transfer leadership", m.transferToAny(ctx, voters))
}

func (m *Membership) transferToAny(ctx context.Context, voters []raft.Server) error {
	term := m.store.Term()
	if !m.store.node.LeadsIn(term) {
		return &NotLeaderError{Leader: m.store.Leader()}
	}
	select {
	case m.transferring <- struct{}{}:
		defer func() { <-m.transferring }()
		return m.store.node.Transfer(ctx, term, voters)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// watchForStalls runs until the store stops.
func watchForStalls(s *Store) {
	leadership.StallWatch{
		Node: s.node, Logger: s.log,
		Applied:   func() uint64 { return s.View().Index },
		Applying:  s.machine.applying.Load,
		Writing:   s.disk.Writing,
		TryWrite:  func() { _, _ = s.confirmedView(s.ctx) }, // the write gate records the outcome
		Abdicate:  func(successors []string) { s.abdicate(stalledLeader, successors) },
		Reinstate: func() { s.reinstate(stalledLeader) },
		Fail:      func(err error) { s.fail(&FatalError{FatalStalled, err}) },
	}.Run()
}
