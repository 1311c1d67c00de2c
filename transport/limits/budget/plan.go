package budget

import (
	"math"
	"slices"
)

const (
	// alpha is the dynamic threshold: an app may hold this many times the free memory. A single app can thus use 16/17 of the pool.
	alpha = 16
	// smallShare is the part of the pool that large apps cannot take from small ones, even if the pool shrinks after they have filled it.
	// An app is small while it holds no more than this.
	smallShare = 1.0 / 8
	// essentialShare is the part of the pool that an app may use beyond its share for presence and new channels.
	essentialShare = 1.0 / 32
	// clientBytes is reserved for each client that a failover would bring to a node.
	clientBytes = 8 << 10
	// overrun is the part of its capacity at which a node that is handing over stops large apps until it is done.
	overrun = 0.8
)

// node is a core member as the plan sees it.
type node struct {
	*Report // nil if none has arrived
	name    string
	leaving bool // it is shutting down
	awaited bool // it has just joined, and its first report has not arrived
}

// active reports whether partitions and replicas are placed on the node.
func (n node) active() bool { return !n.leaving && (n.Report == nil || !n.Handover) }

// plan is the state of the cluster's memory. Except in retained, sizes are those on one node after a failover.
type plan struct {
	retained map[string]int64 // by app: on all owners together
	nodes    float64          // that are active
	factor   float64          // converts retained bytes to bytes on one node after a failover
	failover bool             // a node is gone or leaving, so the reserve is in use
	arrivals int64            // bytes for the clients that a failover would bring

	pool      float64 // the capacity of the smallest active node; +Inf without a limit
	used      float64
	free      float64
	smallFree float64 // free, for small apps
}

// newPlan derives the plan from the reports. peak is the highest recent number of active nodes. atLeast has lower bounds for
// plan.retained, and may be nil.
func newPlan(nodes []node, peak, replicas int, atLeast map[string]int64) *plan {
	p := &plan{retained: map[string]int64{}, pool: math.Inf(1)}
	active, silent, clients := 0, 0, int64(0)
	for _, n := range nodes {
		if n.active() {
			active++
		}
		if n.Report == nil {
			silent++
			continue
		}
		clients = max(clients, n.Clients)
		for _, u := range n.Apps {
			p.retained[u.App] += u.Owned
		}
	}
	if silent > 0 && silent < len(nodes) { // nodes of an older release own their part too
		for app := range p.retained {
			p.retained[app] += p.retained[app] * int64(silent) / int64(len(nodes)-silent)
		}
	}
	for app, bytes := range atLeast {
		p.retained[app] = max(p.retained[app], bytes)
	}
	survivors := max(min(active, peak-1), 1)
	p.nodes, p.failover = float64(max(active, 1)), active < peak
	p.factor = float64(min(replicas+1, survivors)) / float64(survivors)
	if !p.failover && survivors > 1 {
		p.arrivals = clients * clientBytes / int64(survivors)
	}
	p.divide(nodes)
	return p
}

// divide computes the pool and what is free of it.
func (p *plan) divide(nodes []node) {
	large := 0.0
	for _, n := range nodes {
		if n.Report != nil && n.Limit > 0 && n.active() {
			p.pool = min(p.pool, float64(max(n.Capacity-p.arrivals, n.Limit/32)))
		}
	}
	for _, bytes := range p.retained {
		size := float64(bytes) * p.factor
		// An app that has just outgrown the protected part still counts against it, or each new app would get that part again.
		if p.used += size; !p.isSmall(size / 1.25) {
			large += size
		}
	}
	p.free = p.pool - p.used
	p.smallFree = p.free + max(large-(1-smallShare)*p.pool, 0)
	for _, n := range nodes { // partitions are not equally full
		switch {
		case n.Report == nil || n.Limit == 0 || n.leaving:
		case n.active():
			p.free = min(p.free, float64(n.Capacity-n.total()))
		case float64(n.total()) > overrun*float64(n.Capacity):
			p.free = min(p.free, 0)
		}
	}
}

func (p *plan) isSmall(size float64) bool { return size <= smallShare*p.pool }

// allowance is how much an app may still add, and how much all apps may add together. Both can be negative.
type allowance struct{ own, shared float64 }

// allowances returns an app's allowance by its dynamic threshold, and the one that it has while it is small. The first leaves some of
// the free memory even if many apps grow at once, so that the second is not used up before the next plan.
func (p *plan) allowances(app string) (ordinary, small allowance) {
	size := float64(p.retained[app]) * p.factor
	ordinary = allowance{(alpha*p.free - size) / (alpha + 1), alpha * p.free / (alpha + 1)}
	if !p.isSmall(size) || math.IsInf(p.pool, 1) {
		return ordinary, ordinary
	}
	return ordinary, allowance{min((alpha*p.smallFree-size)/(alpha+1), smallShare*p.pool-size), p.smallFree}
}

// room returns how much an app may still add.
func (p *plan) room(app string) float64 {
	ordinary, small := p.allowances(app)
	return max(ordinary.own, small.own)
}

// admits reports whether an owner may retain more for an app. grown and grownTotal are what it has added since the plan was made, for
// that app and for all apps. Each owner gets an equal part of the allowances.
func (p *plan) admits(app string, grown, grownTotal int64, essential bool) bool {
	extra, scale := 0.0, p.factor*p.nodes
	if essential {
		extra = essentialShare * p.pool
	}
	within := func(a allowance) bool {
		return float64(grown)*scale < a.own+extra && float64(grownTotal)*scale < a.shared+extra
	}
	ordinary, small := p.allowances(app)
	return within(ordinary) || within(small)
}

// atShare reports whether an app has used up its share, or very nearly.
func (p *plan) atShare(app string) bool {
	return p.retained[app] > 0 && p.room(app) < float64(p.retained[app])*p.factor/64
}

// appsAtShare lists the apps that have used up their shares, sorted.
func (p *plan) appsAtShare() (apps []string) {
	for app := range p.retained {
		if p.atShare(app) {
			apps = append(apps, app)
		}
	}
	slices.Sort(apps)
	return apps
}

// reserve returns the memory that a node must keep free of new clients, because a failover would need it. If the cluster holds far more
// than it has admitted, as after it was scaled down, refusing clients would not restore the reserve.
func (p *plan) reserve(self *Report) int64 {
	if self.Handover || p.used > 1.25*p.pool {
		return p.arrivals
	}
	return p.arrivals + max(int64(p.used)-self.total(), 0)
}
