package budget

import (
	"math"
	"slices"
	"time"

	"innkeeper/channel/history"
	"innkeeper/channel/host"
)

const (
	// unusedShare is the part of the pool for streams to which nothing was ever published, and unusedMax bounds it in bytes.
	unusedShare = 1.0 / 16
	unusedMax   = 256 << 20
	// pressureShare is the free part of the pool below which apps give up their idle streams, well before anything is refused.
	pressureShare = 1.0 / 4
)

// shedding returns which idle streams each app must drop on this node. A small app keeps its streams when a large one causes the pressure.
func (p *plan) shedding(apps map[string]host.AppMemory) map[string]history.Idle {
	var unused int64
	for _, m := range apps {
		unused += m.Unused
	}
	free := min(unusedShare*p.pool, unusedMax) - float64(unused)
	drop := map[string]history.Idle{}
	for app, m := range apps {
		if m.Expired == 0 && m.Unused == 0 {
			continue
		}
		size := float64(p.retained[app]) * p.factor
		pressed := p.free < pressureShare*p.pool && (!p.isSmall(size) || p.atShare(app))
		switch {
		case m.Expired > m.Unused && pressed:
			drop[app] = history.IdleExpired
		case m.Unused > 0 && (pressed || float64(m.Unused) > alpha*max(free, 0) && m.Unused > unused/alpha):
			drop[app] = history.IdleUnused
		}
	}
	return drop
}

const (
	// A node is small if the median node has this many times its memory.
	smallRatio = 1.5
	// A small node hands over when an equal share would fill handoverAt of its capacity. The rest is for what arrives meanwhile. It takes
	// work again when that has been below returnAt for returnAfter.
	handoverAt  = 0.5
	returnAt    = 0.2
	returnAfter = time.Minute
	// overdrawnAt is more than the plan admits for a node that takes part. It is reached if a node joins a cluster of larger ones that is
	// already filled. That node hands over even if it is not below the median.
	overdrawnAt = 1 + smallShare
)

// handover decides whether this node gives up its partitions and replicas because it is too small.
type handover struct {
	active    bool
	calmSince time.Time
}

// update returns the decision.
//
// A handover outlasts the loss of a large node, although the small node may then be no minority. The cluster keeps fewer replicas meanwhile.
func (h *handover) update(now time.Time, self *Report, nodes []node, p *plan) bool {
	switch load := p.load(self); {
	case !p.fitsOnLarger(self, nodes):
		// A missing report does not end a handover at once.
	case load > overdrawnAt, load > handoverAt && isSmallNode(self, nodes):
		h.active, h.calmSince = true, now
	case load > returnAt:
		h.calmSince = now
	}
	h.active = h.active && now.Sub(h.calmSince) < returnAfter
	return h.active
}

// load returns the part of a node's capacity that an equal share would fill.
func (p *plan) load(r *Report) float64 { return p.used / float64(max(r.Capacity, 1)) }

// tooSmall reports whether a node is handing over, or will do so as soon as it has the reports of the other nodes.
func (p *plan) tooSmall(r *Report, nodes []node) bool {
	return r.Handover || p.load(r) > overdrawnAt && p.fitsOnLarger(r, nodes)
}

// fitsOnLarger reports whether the much larger nodes could hold everything without a node and others of its size. Replicas do not
// count, because they can be postponed.
func (p *plan) fitsOnLarger(self *Report, nodes []node) bool {
	larger, capacity := 0, math.Inf(1)
	for _, n := range nodes {
		switch {
		case n.Report == nil || n.Handover:
		case n.Limit == 0:
			larger++
		case smallRatio*float64(self.Limit) <= float64(n.Limit):
			larger, capacity = larger+1, min(capacity, float64(n.Capacity))
		}
	}
	var total int64
	for _, bytes := range p.retained {
		total += bytes
	}
	return self.Limit > 0 && larger > 0 && float64(total)/float64(larger) <= overdrawnAt*capacity
}

// isSmallNode compares with the lower median, so it is never true for half of the nodes or more.
func isSmallNode(self *Report, nodes []node) bool {
	var limits []int64
	for _, n := range nodes {
		switch {
		case n.Report == nil:
			limits = append(limits, 0)
		case n.Limit == 0:
			limits = append(limits, maxValue)
		default:
			limits = append(limits, n.Limit)
		}
	}
	slices.Sort(limits)
	return self.Limit > 0 && len(limits) > 0 && smallRatio*float64(self.Limit) <= float64(limits[(len(limits)-1)/2])
}
