package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrNoSuccessor refuses a leadership transfer. This node still leads.
var ErrNoSuccessor = errors.New("no suitable voter is reachable and has caught up with the leader")

// transferPoll is how often a transfer checks the condition that it waits for.
const transferPoll = time.Millisecond

// Transfer passes leadership to a voter that has caught up. Leader only.
func (m *Membership) Transfer(ctx context.Context) error {
	return m.transferToAny(ctx, followers{m.store}.voters())
}

// TransferTo passes leadership to one voter, if it has caught up. Leader only.
func (m *Membership) TransferTo(ctx context.Context, id string) error {
	voters := slices.DeleteFunc(followers{m.store}.voters(), func(s ServerInfo) bool { return s.ID != id })
	if len(voters) == 0 {
		return fmt.Errorf("transfer leadership: %w: node %s is not one of the other voters", ErrInvalid, id)
	}
	return m.transferToAny(ctx, voters)
}

func (m *Membership) transferToAny(ctx context.Context, voters []ServerInfo) error {
	t := transfer{store: m.store, term: m.store.Term()}
	if !t.leads() {
		return m.store.op("transfer leadership", &NotLeaderError{Leader: m.store.Leader()})
	}
	select {
	case m.transferring <- struct{}{}:
		defer func() { <-m.transferring }()
		return m.store.op("transfer leadership", t.run(ctx, voters))
	case <-ctx.Done():
		return m.store.op("transfer leadership", ctx.Err())
	}
}

// transfer is one leadership transfer. It replaces that of hashicorp/raft, which can leave a node refusing all commands if it is interrupted;
// see docs/decisions/0084-raft-library-faults.md.
type transfer struct {
	store *Store
	term  uint64
}

// run returns nil when this node no longer leads in the term, whatever the reason. It pauses writes only after it has found a successor.
func (t transfer) run(ctx context.Context, voters []ServerInfo) error {
	s := t.store
	successor, found := t.choose(ctx, voters)
	if !found {
		return t.unlessDeposed(ErrNoSuccessor)
	}
	s.writes.pause()
	defer s.writes.resume()
	// The writes in progress can take two syncs of the leader's disk, whose slowness may be the reason for the transfer.
	if !t.await(ctx, 4*s.config.Election, func() bool { return s.writes.load().running == 0 }) {
		return t.unlessDeposed(errors.New("the leader's pending writes did not complete in time; check the disks of the voters, and retry"))
	}
	if !t.await(ctx, s.config.Election, func() bool { return t.hasEntry(successor, s.raft.LastIndex()) }) {
		return t.unlessDeposed(ErrNoSuccessor)
	}
	failed := make(chan error, 1)
	s.spawnLoop(func() {
		if err := (followers{s}).startElection(successor); err != nil {
			failed <- err
		}
	})
	if t.await(ctx, 2*s.config.Election, func() bool { return len(failed) > 0 }) {
		return fmt.Errorf("%w: node %s did not confirm the start of an election: %w", ErrUnknownOutcome, successor.ID, <-failed)
	}
	return t.unlessDeposed(fmt.Errorf("%w: node %s did not start an election in time", ErrUnknownOutcome, successor.ID))
}

// choose returns the first of the voters that answers a ping, and has the entries that existed at the time of the call.
func (t transfer) choose(ctx context.Context, voters []ServerInfo) (successor ServerInfo, found bool) {
	last := t.store.raft.LastIndex()
	pings := followers{t.store}.ping(voters)
	var responsive []ServerInfo
	unreachable := 0
	t.await(ctx, 2*t.store.config.Election, func() bool {
		for len(pings) > 0 {
			result := <-pings
			if result.err != nil {
				unreachable++
			} else {
				responsive = append(responsive, result.server)
			}
		}
		if i := slices.IndexFunc(responsive, func(s ServerInfo) bool { return t.hasEntry(s, last) }); i >= 0 {
			successor, found = responsive[i], true
		}
		return found || unreachable == len(voters)
	})
	return successor, found
}

func (t transfer) hasEntry(voter ServerInfo, index uint64) bool {
	return t.store.calls.Confirmed(voter.ID, t.term) >= index
}

func (t transfer) leads() bool { return t.store.leadsIn(t.term) }

func (t transfer) unlessDeposed(err error) error {
	if !t.leads() {
		return nil
	}
	return err
}

// await reports whether a condition came true within a time limit, and while this node was still the leader.
func (t transfer) await(ctx context.Context, limit time.Duration, holds func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	poll := time.NewTicker(transferPoll)
	defer poll.Stop()
	for t.leads() && ctx.Err() == nil && t.store.ctx.Err() == nil {
		if holds() {
			return true
		}
		<-poll.C
	}
	return false
}
