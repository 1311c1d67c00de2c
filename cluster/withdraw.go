package cluster

import (
	"context"
	"errors"
	"slices"
	"time"

	"innkeeper/cluster/link"
)

// withdrawPoll is how often a node that withdraws looks how far it is.
const withdrawPoll = 10 * time.Millisecond

// ErrNobodyElse is what Withdraw returns when no other member could take over.
var ErrNobodyElse = errors.New("cluster: no other member can take over")

// ErrNoLeader is what Withdraw returns when this node has had neither a lease nor a leader for as long as a lease lasts: nobody can move
// what it owned.
var ErrNoLeader = errors.New("cluster: no leader is known")

// Withdraw has all that this node owns moved to others, while it goes on serving. It returns nil when it owns nothing any
// more and the others serve what it had; left is told how many partitions there are each time that changes. The node stays a member, of state Leaving,
// with a lease and without a claim on partitions, until Stop; there is no way back but a new boot. ErrNobodyElse: all is
// as it was, or others left as well and what remains stays here. With ErrNoLeader or the error of ctx it may be anything between.
func (c *Cluster) Withdraw(ctx context.Context, left func(partitions int)) error {
	tick := time.NewTicker(withdrawPoll)
	defer tick.Stop()
	last, had, began := -1, map[uint32]bool{}, c.cfg.Log.View().Table.Began
	var asked time.Time
	led := time.Now()
	for {
		view := c.self.placementView()
		me, _ := view.Member(c.me.Node)
		if me.Peer() != c.me || me.State == Dead || c.self.suspension.Load() != nil {
			return nil // nothing here is this boot's
		}
		if c.LeaseHeld() || c.cfg.Log.Leader() != "" {
			led = time.Now()
		} else if time.Since(led) >= c.cfg.LeaseTTL {
			return ErrNoLeader
		}
		if !othersAlive(view, c.me) {
			return ErrNobodyElse
		}
		if view.Table.Began != began { // the ring was cut anew: what was owned here is part of any of them
			began = view.Table.Began
			clear(had)
			for part := range view.Table.Slots {
				had[uint32(part)] = true
			}
		}
		owned := 0
		for part, s := range view.Table.Slots {
			if s.Owner == c.me.Node {
				owned++
				had[uint32(part)] = true
			}
		}
		if owned != last {
			left(owned)
			last = owned
		}
		if me.State == Leaving && owned == 0 {
			progress{c.env}.awaitOpened(ctx, view, had)
			return nil
		}
		if me.State != Leaving && time.Since(asked) >= retryEvery {
			if _, err := c.renew.tellLeader(ctx, kindWithdraw); err != nil {
				c.log.Debug("could not notify the leader that this node is withdrawing", "reason", err)
			}
			asked = time.Now()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.ctx.Done():
			return link.ErrClosed
		}
	}
}

func othersAlive(view *View, me Peer) bool {
	for _, m := range view.core().Members {
		if m.State == Alive && m.Node != me.Node && !slices.Contains(view.cordoned, m.Node) {
			return true
		}
	}
	return false
}
