package shutdown

import (
	"context"
	"slices"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/raftstore"
)

const (
	// copiesPoll is the pause between two counts of the last copies, and copiesReport that between two log lines about them.
	copiesPoll, copiesReport = 250 * time.Millisecond, 2 * time.Second
	// quorumPatience is how long after the loss of its lease a stopping node waits for a quorum, without which no replica can be added.
	quorumPatience = 8 * time.Second
)

// repeatHandover hands over the partitions if the quorum returns soon, as it does after a slow election. Without a quorum, the node cannot
// tell whether it has last copies, because it does not learn which other nodes are stopping.
func (s *Sequence) repeatHandover(whole context.Context, deadline time.Time) (handedOver bool) {
	ctx, cancel := context.WithDeadline(whole, deadline)
	defer cancel()
	for ctx.Err() == nil && s.cfg.View.Lease.CaughtUp() && s.othersStay() {
		if s.cfg.View.Lease.Held() {
			return s.handOver(ctx, time.Until(deadline))
		}
		sleep.For(ctx, copiesPoll)
	}
	return false
}

// awaitLastCopies waits until the nodes that stay no longer depend on this node's messages, or until the deadline.
func (s *Sequence) awaitLastCopies(whole context.Context, deadline time.Time) {
	ctx, cancel := context.WithDeadline(whole, deadline)
	defer cancel()
	began, left := time.Now(), 0
	var reported time.Time
	for s.othersStay() {
		count := s.cfg.LastCopies(ctx)
		if ctx.Err() != nil {
			break
		}
		if count == 0 {
			if left > 0 {
				s.env.Logger.Info("other nodes have copied this node's messages", "waited", time.Since(began).Round(time.Millisecond))
			}
			return
		}
		left = count
		if time.Since(reported) >= copiesReport {
			reported = time.Now()
			s.env.Logger.Info("waiting to stop: other nodes are copying messages of which this node has the last copy",
				"partitions_left", left, "time_left", time.Until(deadline).Round(time.Second))
		}
		sleep.For(ctx, copiesPoll)
	}
	if timedOut := ctx.Err() != nil && whole.Err() == nil; timedOut && left > 0 {
		s.env.Logger.Warn("stopping with the last copy of some messages; their channels can be unavailable until this node returns, so keep its disk. "+
			"To prevent this, stop fewer nodes at a time or raise node.drain_timeout",
			"partitions", left, "waited", time.Since(began).Round(time.Millisecond))
	}
}

// othersStay reports whether a core node that is not stopping can receive copies.
func (s *Sequence) othersStay() bool {
	stays := func(m raftstore.Member) bool { return m.State == raftstore.Alive && m.Node != s.env.NodeID }
	return s.cfg.View.Lease.MissingFor() < quorumPatience && slices.ContainsFunc(s.cfg.View.CoreMembers(), stays)
}
