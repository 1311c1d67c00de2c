package cluster

import (
	"context"
	"time"

	"innkeeper/actor/std/sleep"
)

// reasonMax bounds the reason that a suspended node gives the leader.
const reasonMax = 200

// Suspend ends this boot's membership at once, for a node that keeps running but cannot do its work. It gives up the lease, waits
// until the observer has been told, and asks the leader to declare this boot dead, so that the others need not wait for the lease
// to expire. It needs neither the disk nor a current view. The observer's DeclaredDead is withheld until Rejoin.
//
// The links stay up. On a new session, a node with a stale view would start replacing the replicas of the partitions that it
// believes it owns, just when their next owners need them.
func (c *Cluster) Suspend(ctx context.Context, reason string) {
	reason = reason[:min(len(reason), reasonMax)]
	c.self.suspension.Store(&reason)
	c.self.dead.Store(true)
	c.self.endLease()

	ctx, cancel := context.WithTimeout(ctx, c.cfg.LeaseTTL+c.cfg.LeaseMargin) // then the leader needs no request
	defer cancel()
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for {
		fenced := !c.self.observedLease.Load() // one more tick follows, in which the clients are sent away
		if !sleep.Until(ctx, tick.C) {
			return
		}
		if fenced && c.renew.resign(ctx, reason) {
			return
		}
	}
}

// Rejoin ends a suspension: the observer is told DeclaredDead, and the node starts again under a new boot id.
func (c *Cluster) Rejoin() {
	c.self.suspension.Store(nil)
	c.wake.notifier.Raise()
}
