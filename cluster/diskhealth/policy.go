package diskhealth

import (
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/backoff"
)

const (
	// suspendStalled is how long a disk must be stalled before the node leaves the cluster, which disconnects its clients.
	// With stallAfter, it leaves more than two of five seconds for the other nodes to take over.
	suspendStalled = time.Second
	// suspendSlow is the same for a slow disk, which delays publishes but does not stop them.
	suspendSlow = 4 * time.Second
	// soleCopyPatience replaces both while no healthy node has a replica of some partition of this node: leaving the
	// cluster loses the messages that are in memory only.
	soleCopyPatience = 8 * time.Second
	// checksToSuspend is how many quorum checks in a row must pass. When a stall of shared storage ends, one check can pass just
	// before this node's own write completes.
	checksToSuspend = 2
	// checksToReturn is how many quorum checks in a row must find no leader before a slow node returns to stand for election. While
	// there is a leader, the node stays out: it may be part of the quorum, which its restart would break.
	checksToReturn = 3
	// A suspended node returns after its disk has been healthy for the hold-down time. That time starts at holdDownMin and doubles
	// with each suspension that follows the previous one within flapWindow.
	holdDownMin, holdDownMax = 3 * time.Second, 2 * time.Minute
	flapWindow               = 10 * time.Minute
)

// stage is how much of its work a node has given up because of an unresponsive disk.
type stage uint8

const (
	serving   stage = iota
	abdicated       // it does not lead and does not stand for election
	suspended       // it has also left the cluster
	rejoining       // it restarts under a new boot id; final
)

// checks summarizes the quorum checks since the disk became suspect. A check passes if a majority of the voters, not counting this
// node, completes a test write much faster than this node does.
type checks struct {
	passed     int  // consecutive checks
	leaderless int  // consecutive checks at which no leader was known
	soleCopy   bool // as of the latest check
}

func (c *checks) record(passed, hasLeader bool) {
	if c.passed++; !passed {
		c.passed = 0
	}
	if c.leaderless++; hasLeader {
		c.leaderless = 0
	}
}

// policy decides the stage of a node. It does no I/O and reads no clock.
type policy struct {
	holdDown time.Duration

	stage      stage
	cause      Condition     // of the suspension
	badFor     time.Duration // consecutive time with an unresponsive disk, before the suspension
	stalledFor time.Duration // the latest part of badFor in which a write was pending
	goodFor    time.Duration // consecutive time with a recovered disk, during the suspension
}

// next advances the policy by one tick.
func (p *policy) next(r reading, c checks) stage {
	switch p.stage {
	case serving, abdicated:
		p.stage = p.whileMember(r, c)
	case suspended:
		p.stage = p.whileSuspended(r, c)
	}
	return p.stage
}

func (p *policy) whileMember(r reading, c checks) stage {
	if r.condition.responsive() {
		p.badFor, p.stalledFor = 0, 0
		return serving
	}
	p.cause = r.condition
	p.badFor += tick
	if p.stalledFor += tick; r.condition < Stalled {
		p.stalledFor = 0
	}
	due := p.stalledFor > suspendStalled || p.badFor > suspendSlow
	if c.soleCopy {
		due = p.badFor > soleCopyPatience
	}
	switch {
	case due && c.passed >= checksToSuspend:
		return suspended
	case c.passed > 0:
		return abdicated
	case p.stage == serving:
		return serving
	// A failed check does not undo an abdication, because Raft may still be blocked in the deposed leader's write.
	case p.stalledFor > soleCopyPatience:
		return suspended
	case c.leaderless >= checksToReturn && r.condition < Stalled:
		return serving
	}
	return abdicated
}

func (p *policy) whileSuspended(r reading, c checks) stage {
	if r.condition == NoSpace {
		p.cause = NoSpace
	}
	// A few free blocks complete the pending write, but are not enough to reopen the stores.
	if r.latency >= slowWrite || p.cause == NoSpace && r.condition == Full {
		p.goodFor = 0
	} else {
		p.goodFor += tick
	}
	if p.goodFor >= p.holdDown || c.leaderless >= checksToReturn && r.condition < Stalled {
		return rejoining
	}
	return suspended
}

// cordon selects the nodes that must not own or replicate partitions: those that ask for it, provided that only a minority has a
// problem. Otherwise the remaining nodes could not take the load. Full disks come first, because such a node refuses publishes.
// A node whose handover is required is always selected.
func cordon(members []string, reports map[string]message) []string {
	lacksSpace := func(r message) bool { return r.condition == Low || r.condition == Full }
	nodes := minority(members, reports,
		func(r message) bool { return r.evacuate || r.impairment.Handover },
		func(r message) bool { return lacksSpace(r) || r.impairment.Problem != "" })
	if nodes != nil {
		return nodes
	}
	nodes = minority(members, reports, func(r message) bool { return r.evacuate }, func(r message) bool { return lacksSpace(r) || r.impairment.Required })
	for node, r := range reports {
		if r.impairment.Required {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// minority returns the nodes that ask, or nil unless they and the affected members are a minority. A node that asks counts even before
// it is a member.
func minority(members []string, reports map[string]message, asks, affected func(message) bool) (nodes []string) {
	total, unfit := len(members), 0
	for node, r := range reports {
		member := slices.Contains(members, node)
		if asks(r) {
			nodes = append(nodes, node)
			if !member {
				total++
			}
		}
		if asks(r) || member && affected(r) {
			unfit++
		}
	}
	if 2*unfit >= total {
		return nil
	}
	slices.Sort(nodes)
	return nodes
}

// History remembers the handovers of a node across its boots. The zero value is ready to use.
type History struct {
	mu        sync.Mutex
	handovers uint64
	holdDown  time.Duration // of the latest suspension
	rejoined  time.Time     // end of the latest suspension
}

// nextHoldDown is the hold-down time for a suspension that begins now.
func (h *History) nextHoldDown(now time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.rejoined.IsZero() || now.Sub(h.rejoined) >= flapWindow {
		h.holdDown = holdDownMin
	} else {
		h.holdDown = backoff.Next(h.holdDown, holdDownMin, holdDownMax)
	}
	return h.holdDown
}

func (h *History) noteHandover() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.handovers++
}

func (h *History) noteRejoin(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.rejoined = now
}

func (h *History) handoverCount() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.handovers
}
