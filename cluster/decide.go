package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"
)

// causeLeft is the cause of death of a member that stopped in an orderly way.
const causeLeft = "it left"

// causeExpired is the cause of death of a member that has been silent.
const causeExpired = "its lease expired"

// decide plans the next change of membership or placement, and commits it. One change is in progress at a time.
func (c *coordinator) decide(now time.Duration) {
	if c.busy.commit {
		return
	}
	view := c.self.placementView()
	if !slices.Equal(view.cordoned, c.cordoned) {
		c.cordoned, c.settled = view.cordoned, 0
		c.mover.replan()
	}
	causes := c.liveness.deaths(view, now)
	if c.selfCheck.check(view, now) { // the silence is no evidence against the members
		maps.DeleteFunc(causes, func(_ Peer, cause string) bool { return cause == causeExpired })
	}
	c.liveness.spareLastCopies(view, causes, now)
	for p, requests := range c.leaving {
		if view.holds(p) {
			causes[p] = cmp.Or(requests[0].reason, causeLeft)
		}
	}
	f := findings{dead: map[Peer]bool{}, left: map[Peer]bool{}, leaves: c.withdrawing, cold: &c.cold, inSync: c.cfg.InSync}
	for p, cause := range causes {
		f.dead[p], f.left[p] = true, cause == causeLeft
	}
	f.joined, f.moved = c.liveness.arrivals(view, now)

	expired := c.pruner.expired(view.core(), now)
	if len(expired)+len(causes) == 0 {
		expired = expiredGateways(view, c.history, now)
	}
	if len(expired) > 0 {
		c.commit(MembershipChange{IfVersion: view.Version, Forget: expired}, nil, func() { c.liveness.forget(expired) })
		return
	}
	if len(f.dead)+len(f.joined)+len(f.moved)+len(f.leaves) > 0 || c.settled != view.Version || c.cold.open {
		if change := plan(view, f); !change.empty() {
			c.commit(change, causes, func() { c.applied(change, causes) })
			return
		}
		c.settled = view.Version
	}
	if b := c.mover.next(view); b != nil {
		c.commit(MembershipChange{IfVersion: b.version, Slots: b.changes}, nil, func() { c.mover.committed(b) })
	}
}

// commit commits a change in the background, and calls then if that succeeds within the term. Until the outcome is known, the boots
// that it ends get no lease. If the outcome stays unknown, no boot does until another barrier has passed.
func (c *coordinator) commit(change MembershipChange, causes map[Peer]string, then func()) {
	change.TimeMs = time.Now().UnixMilli()
	c.busy.commit, c.ending = true, map[Peer]bool{}
	for p := range causes {
		c.ending[p] = true
	}
	for _, m := range change.Members {
		if old, ok := c.cfg.Log.View().Member(m.Node); ok && old.Boot != m.Boot {
			c.ending[old.Peer()] = true
		}
	}
	term := c.term
	c.background(commitFor, func(ctx context.Context) func() {
		err := c.cfg.Log.Commit(ctx, change)
		return func() {
			c.busy.commit = false
			c.recordOutcome(change, causes, err)
			if term != c.term {
				return
			}
			if c.ending = nil; err == nil {
				then()
			} else if err != ErrConflict {
				c.ready, c.retryAt = false, time.Now().Add(retryAfter)
			}
		}
	})
}

// applied updates the state of the term after a planned change has been committed.
func (c *coordinator) applied(change MembershipChange, causes map[Peer]string) {
	if change.Cold {
		c.cold.done()
	}
	for p := range causes {
		for _, r := range c.leaving[p] {
			r.reply <- answer{verdict: verdictGranted}
		}
		delete(c.leaving, p)
	}
	for _, m := range change.Members {
		if m.State == Alive {
			delete(c.liveness.joiners, m.Node)
			c.liveness.markRenewed(m.Peer(), c.cfg.Boottime()) // its silence counts from here
		}
		delete(c.withdrawing, m.Peer())
	}
}

func (c *coordinator) recordOutcome(change MembershipChange, causes map[Peer]string, err error) {
	switch err {
	case nil:
		c.count.plansCommitted.Add(1)
		c.count.deathsCommitted.Add(uint64(len(causes)))
		c.logChange(change, causes)
	case ErrConflict:
		c.count.plansConflicted.Add(1)
	default: // expected after a leadership transfer; the current leader plans the change again
		c.log.Info("the outcome of a membership change is unknown", "reason", err)
	}
}

// logChange logs a committed change.
func (c *coordinator) logChange(change MembershipChange, causes map[Peer]string) {
	for _, m := range change.Members {
		if m.State == Alive {
			c.log.Info("member joined the cluster", "member", m.Node, "boot", m.Boot, "address", m.Cluster)
		}
		if m.State == Leaving {
			c.log.Info("member is leaving", "member", m.Node, "boot", m.Boot)
		}
	}
	for p, cause := range causes {
		level := slog.LevelWarn
		if cause == causeLeft {
			level = slog.LevelInfo
		}
		c.log.Log(context.Background(), level, "member is dead", "member", p.Node, "boot", p.Boot, "reason", cause)
	}
	if len(change.Slots) > 0 {
		c.log.Info("partition owners assigned", "changed", len(change.Slots), "cold", change.Cold)
	}
}
