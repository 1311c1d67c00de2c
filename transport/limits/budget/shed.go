package budget

import (
	"slices"
	"time"

	"innkeeper/channel"
)

const (
	// unusedShare is the part of the pool for streams to which nothing was ever published, and unusedMax bounds it in bytes.
	unusedShare = 1.0 / 16
	unusedMax   = 256 << 20
	// pressureShare is the free part of the pool below which apps give up their idle streams, well before anything is refused.
	pressureShare = 1.0 / 4
)

// shedding returns which idle streams each app must drop on this node. A small app keeps its streams when a large one causes the pressure.
func (p *plan) shedding(apps map[string]channel.AppMemory) map[string]channel.Idle {
	var unused int64
	for _, m := range apps {
		unused += m.Unused
	}
	free := min(unusedShare*p.pool, unusedMax) - float64(unused)
	drop := map[string]channel.Idle{}
	for app, m := range apps {
		size := float64(p.retained[app]) * p.factor
		pressed := p.free < pressureShare*p.pool && (!p.isSmall(size) || p.atShare(app))
		switch {
		case m.Unused > 0 && (pressed || float64(m.Unused) > alpha*max(free, 0) && m.Unused > unused/alpha):
			drop[app] = channel.IdleUnused
		case m.Expired > 0 && pressed:
			drop[app] = channel.IdleExpired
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
)

// handover decides whether this node gives up its partitions and replicas because it is too small.
type handover struct {
	active    bool
	calmSince time.Time
}

// update returns the decision. needed is what an equal share would take on this node.
func (h *handover) update(now time.Time, self *Report, nodes []node, needed float64) bool {
	switch load := needed / float64(max(self.Capacity, 1)); {
	case !isSmallNode(self, nodes):
		// A missing report does not end a handover at once.
	case load > handoverAt:
		h.active, h.calmSince = true, now
	case load > returnAt:
		h.calmSince = now
	}
	h.active = h.active && now.Sub(h.calmSince) < returnAfter
	return h.active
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
