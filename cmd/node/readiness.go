package node

import (
	"context"
	"fmt"
	"time"

	"innkeeper/transport/admin"
	"innkeeper/transport/standing"
)

// orderedAfter is how long a node is without the others before node.ordered_start has it count as ready all the same.
const orderedAfter = 5 * time.Second

// readiness is what GET /readyz judges by.
func (b *boot) readiness() admin.Readiness {
	s := b.host.Stats()
	r := admin.Readiness{
		LeaseHeld: b.standing() == standing.InTouch, Leader: b.store.Leader(),
		Partitions: s.Rebuilding + s.Serving, Open: s.Serving, Stopping: b.stopping.Load(),
		Unanswered: b.cluster.Unanswered(), Unlinked: b.cluster.Unlinked(), Ordered: b.firstInOrder(), Refused: b.node.keys.Refused(),
	}
	r.Unreachable = b.cluster.UnreachableOwners()
	r.Gateway = b.cluster.JoinObstacle()
	disk := b.diskMonitor.Status()
	r.Disk, r.Suspended = disk.Reason, disk.Suspended
	if reason := b.unsettled.Load(); reason != nil {
		r.Unsettled = *reason
	}
	if r.Leader == "" {
		voters, sole := b.cluster.Awaited()
		r.Sole = sole
		for _, v := range voters {
			r.Awaited = append(r.Awaited, fmt.Sprintf("%s (%s)", v.ID, v.Addr))
		}
	}
	return r
}

// settle notes what a node with a new data directory still waits for, until the cluster has taken it in.
func (b *boot) settle(life context.Context) {
	waits := func(reason string) {
		b.log.Debug("this node is joining the cluster", "waits_for", reason)
		b.unsettled.Store(&reason)
	}
	if b.cluster.Settle(life, waits) == nil {
		b.messages.Settle(life, func(partitions int, why error) {
			reason := fmt.Sprintf("stored messages of %d partitions are still being fetched from other nodes", partitions)
			if why != nil {
				reason += fmt.Sprintf(" (%v)", why)
			}
			waits(reason)
		})
	}
	b.unsettled.Store(nil)
}

// firstInOrder says whether this node can do nothing before others are started, and is configured to count as ready then: an
// orchestrator that starts nodes in order would start no other otherwise.
func (b *boot) firstInOrder() bool {
	return b.node.cfg.Node.OrderedStart && !b.stopping.Load() && !b.held.Load() && time.Since(*b.alone.Load()) >= orderedAfter && b.cluster.Incomplete()
}
