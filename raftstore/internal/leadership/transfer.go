package leadership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// ErrNoSuccessor refuses a leadership transfer. This node still leads.
var ErrNoSuccessor = errors.New("no suitable voter is reachable and has caught up with the leader")

// transferPoll is how often a transfer checks the condition that it waits for.
const transferPoll = time.Millisecond

// transfer is one leadership transfer. It replaces that of hashicorp/raft, which can leave a node refusing all commands if it is interrupted;
// see docs/decisions/0084-raft-library-faults.md.
type transfer struct {
	*Node
	term uint64
}

// Transfer passes leadership to one of the voters. It returns nil when this node no longer leads in the term, whatever the reason. It pauses
// writes only after it has found a successor. Calls must not overlap.
func (n *Node) Transfer(ctx context.Context, term uint64, voters []raft.Server) error {
	t := transfer{n, term}
	successor, found := t.choose(ctx, voters)
	if !found {
		return t.unlessDeposed(ErrNoSuccessor)
	}
	n.Writes.pause()
	defer n.Writes.resume()
	// The writes in progress can take two syncs of the leader's disk, whose slowness may be the reason for the transfer.
	if !t.await(ctx, 4*n.Election, func() bool { return n.Writes.load().running == 0 }) {
		return t.unlessDeposed(errors.New("the leader's pending writes did not complete in time; check the disks of the voters, and retry"))
	}
	n.Transport.Flush()
	if !t.await(ctx, n.Election, func() bool { return t.hasEntry(successor, n.Raft.LastIndex()) }) {
		return t.unlessDeposed(ErrNoSuccessor)
	}
	failed := make(chan error, 1)
	n.Go(func() {
		if err := n.StartElection(successor); err != nil {
			failed <- err
		}
	})
	if t.await(ctx, 2*n.Election, func() bool { return len(failed) > 0 }) {
		return fmt.Errorf("node %s did not confirm the start of an election: %w", successor.ID, <-failed)
	}
	return t.unlessDeposed(fmt.Errorf("node %s did not start an election in time", successor.ID))
}

// choose returns the first of the voters that answers a ping, and has the entries that existed at the time of the call.
func (t transfer) choose(ctx context.Context, voters []raft.Server) (successor raft.Server, found bool) {
	last := t.Raft.LastIndex()
	t.Transport.Flush()
	pings := t.ping(voters)
	var responsive []raft.Server
	unreachable := 0
	t.await(ctx, 2*t.Election, func() bool {
		for len(pings) > 0 {
			result := <-pings
			if result.err != nil {
				unreachable++
			} else {
				responsive = append(responsive, result.server)
			}
		}
		if i := slices.IndexFunc(responsive, func(s raft.Server) bool { return t.hasEntry(s, last) }); i >= 0 {
			successor, found = responsive[i], true
		}
		return found || unreachable == len(voters)
	})
	return successor, found
}

func (t transfer) hasEntry(voter raft.Server, index uint64) bool {
	return t.Transport.Confirmed(string(voter.ID), t.term) >= index
}

func (t transfer) unlessDeposed(err error) error {
	if !t.LeadsIn(t.term) {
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
	for t.LeadsIn(t.term) && ctx.Err() == nil && t.Life.Err() == nil {
		if holds() {
			return true
		}
		<-poll.C
	}
	return false
}
