package health

import (
	"sync"
	"time"

	"innkeeper/transport/admin"
)

// handoverGrace is how long a node that was ready may go without opening a partition, or without a leader, before GET /readyz fails.
const handoverGrace = 15 * time.Second

// formingGrace is how long a node that was ready only because of node.ordered_start stays ready after the other nodes have arrived.
const formingGrace = time.Minute

// Probe returns the facts for GET /readyz.
func (c *Checker) Probe() admin.Readiness { return c.probe.smooth(time.Now(), c.Readiness()) }

// probe keeps a ready node ready during handovers. A restarted node is ready before it owns partitions, and then receives them in batches.
// Each batch is closed for a moment, and so is the leadership when it moves, but the node serves its clients throughout.
type probe struct {
	mu       sync.Mutex
	wasReady bool
	open     int       // partitions at the last call
	since    time.Time // of the last progress in the current handover; zero without one
	ordered  time.Time // when the node was last ready only because of node.ordered_start; zero once it is really ready
}

func (p *probe) smooth(now time.Time, r admin.Readiness) admin.Readiness {
	p.mu.Lock()
	defer p.mu.Unlock()
	settled := r
	settled.Open, settled.Leader = r.Partitions, "any"
	switch {
	case r.Ready():
		p.wasReady, p.since = true, time.Time{}
	case !p.wasReady || !settled.Ready():
		p.wasReady = false
	default:
		if p.since.IsZero() || r.Open > p.open {
			p.since = now
		}
		p.wasReady = now.Sub(p.since) < handoverGrace
		r.Handover = p.wasReady
	}
	p.open = r.Open
	r.Ordered = p.staysOrdered(now, r)
	return r
}

// staysOrdered bridges the time between the arrival of the other nodes, which ends r.Ordered, and the election and rebuild that follow.
func (p *probe) staysOrdered(now time.Time, r admin.Readiness) bool {
	switch {
	case r.Ordered:
		p.ordered = now
	case r.Ready() || r.Stopping || r.Disk != "" || r.Impaired != "" || now.Sub(p.ordered) >= formingGrace:
		p.ordered = time.Time{}
	}
	return !p.ordered.IsZero()
}
