package budget

import (
	"math"
	"slices"

	"innkeeper/transport/limits"
)

const (
	// alpha is the dynamic threshold: an app may hold this many times the free memory. A single app can thus use 16/17 of the pool.
	alpha = 16
	// smallShare is the part of the pool that large apps cannot take from small ones, even if the pool shrinks after they have filled it.
	// An app is small while it holds no more than this.
	smallShare = 1.0 / 8
	// starterShare is the part of smallShare that only starters can use: apps or accounts that hold very little.
	starterShare = 1.0 / 32
	// minimumShare is the part of a node's limit that is divided equally among all apps, or among minimumApps if there are fewer. No app
	// can use the minimum of another, so it holds for any number of large apps.
	minimumShare = 1.0 / 32
	minimumApps  = 128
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
	limit     int64   // of that node
	used      float64
	free      float64
	smallFree float64 // free, for small apps
	starters  float64 // what the apps hold that are small enough for starterShare
	minimum   float64 // what every app may hold, whatever the others do

	index    *tenantIndex // nil until groupByAccount is called
	accounts []account    // by their numbers in index
}

// account is what the apps of one account hold.
type account struct {
	size, starters float64
	retained       int64
}

// newPlan derives the plan from the reports. peak is the highest recent number of active nodes.
func newPlan(nodes []node, peak, replicas int, moving bounds) *plan {
	apps := 0
	for _, n := range nodes {
		if n.Report != nil {
			apps = max(apps, len(n.Apps))
		}
	}
	p := &plan{retained: make(map[string]int64, apps), pool: math.Inf(1)}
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
	if silent > 0 && silent < len(nodes) { // nodes that have not reported own their part too
		for app := range p.retained {
			p.retained[app] += p.retained[app] * int64(silent) / int64(len(nodes)-silent)
		}
	}
	moving.apply(p.retained, max(active, 1))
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
			if pool := float64(max(n.Capacity-p.arrivals, n.Limit/32)); pool < p.pool {
				p.pool, p.limit = pool, n.Limit
			}
		}
	}
	for _, bytes := range p.retained {
		size := float64(bytes) * p.factor
		// An app that has just outgrown the protected part still counts against it, or each new app would get that part again.
		if p.used += size; !p.isSmall(size / 1.25) {
			large += size
		} else if p.isStarter(size) {
			p.starters += size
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

// groupByAccount makes accounts share the memory first, and then their apps. The index must have all apps that retain something.
func (p *plan) groupByAccount(index *tenantIndex) {
	p.index, p.accounts = index, make([]account, len(index.ofAccount))
	for app, bytes := range p.retained {
		a, size := &p.accounts[index.ofApp[app]], float64(bytes)*p.factor
		if a.size, a.retained = a.size+size, a.retained+bytes; p.isStarter(size) {
			a.starters += size
		}
	}
}

// retainedBy returns the retained bytes of an app or an account. It needs groupByAccount.
func (p *plan) retainedBy(scope limits.Scope) int64 {
	if app, ok := scope.App(); ok {
		return p.retained[app]
	}
	if i, ok := p.index.ofAccount[scope.ID()]; ok {
		return p.accounts[i].retained
	}
	return 0
}

// reserveMinimums sets a minimum aside for each of the cluster's apps. It does not shrink with the pool, so that one app's clients cannot
// take it away. At least minimumShare of the pool is set aside, for apps that are created later.
func (p *plan) reserveMinimums(apps int) {
	p.minimum = minimumShare * float64(p.limit) / float64(max(apps, minimumApps))
	unused := max(minimumShare*p.pool, p.minimum*float64(apps))
	for _, bytes := range p.retained {
		unused -= min(float64(bytes)*p.factor, p.minimum)
	}
	p.smallFree -= max(unused, 0)
}

// sizes returns what an app holds, and what its account holds.
func (p *plan) sizes(app string) (own float64, all account) {
	own = float64(p.retained[app]) * p.factor
	if i, ok := p.index.sharedAccount(app); ok {
		return own, p.accounts[i]
	}
	return own, account{size: own}
}

// allowances returns the ways in which an app may grow, of which one is enough. As smallFree falls, they end in this order:
//
//	left of the pool  allowance
//	5/64              a small app of a large account
//	4/64              a starter of a large account
//	2/64              any account, and a small account
//	1/64              a starter of a large account that has few starters
//	0                 an account that is a starter
//	                  an app within its minimum, which is not part of smallFree
func (p *plan) allowances(app string) (shares [3]allowance, starters [4]allowance) {
	if math.IsInf(p.pool, 1) {
		shares[0] = allowance{p.pool, p.pool}
		return shares, starters
	}
	own, all := p.sizes(app)
	band := p.starterBand()
	above := func(bands float64) float64 { return p.smallFree - bands*band }
	// This leaves some of the free memory even if many apps grow simultaneously, so that the others are not used up before the next plan.
	shares[0] = allowance{min((alpha*p.free-all.size)/(alpha+1), above(2)), min(alpha*p.free/(alpha+1), above(2))}
	shares[1], shares[2] = p.small(all.size, above(2)), p.small(own, above(5))
	// The second term applies if the pool has shrunk under apps that are neither large nor starters.
	left := max(p.smallFree, 2*band-p.starters)
	starters = [4]allowance{
		p.starter(own, above(4)), p.starter(own, min(left-band, band-all.starters)), p.starter(all.size, left), {p.minimum - own, math.Inf(1)},
	}
	return shares, starters
}

// small returns the allowance of an app or account while it is small.
func (p *plan) small(size, free float64) allowance {
	if !p.isSmall(size) {
		return allowance{math.Inf(-1), math.Inf(-1)}
	}
	return allowance{min((alpha*free-size)/(alpha+1), smallShare*p.pool-size), free}
}

// isStarter includes an app that has just outgrown the allowance of a starter.
func (p *plan) isStarter(size float64) bool { return size/1.25 <= starterMax*p.starterBand() }

// starterBand is the memory from which one kind of starter draws.
func (p *plan) starterBand() float64 { return starterShare / 2 * p.pool }

// starterMax is the part of a band that one app or account can use.
const starterMax = 1.0 / 8

// starter returns the allowance in a band. A dynamic threshold would leave only alpha^-n of the band after n greedy apps have come one
// after another. This threshold falls with the square of what is free, which leaves about 1/(1 + n*starterMax).
func (p *plan) starter(size, free float64) allowance {
	band := p.starterBand()
	free = min(max(free, 0), band)
	return allowance{starterMax*free*free/band - size, free / 4}
}

// room returns how much an app may still add.
func (p *plan) room(app string) float64 {
	shares, starters := p.allowances(app)
	return max(shares[0].own, shares[1].own, shares[2].own, starters[0].own, starters[1].own, starters[2].own, starters[3].own)
}

// admits reports whether an owner may retain size more bytes for an app. grown and grownTotal are what it has added since the plan was
// made, for that app and for all apps. Each owner gets an equal part of the allowances.
func (p *plan) admits(app string, size, grown, grownTotal int64, essential bool) bool {
	extra, scale := 0.0, p.factor*p.nodes
	if essential {
		extra = essentialShare * p.pool
	}
	within := func(a allowance) bool {
		return float64(grown)*scale < a.own+extra && float64(grownTotal)*scale < a.shared+extra
	}
	shares, starters := p.allowances(app)
	if slices.ContainsFunc(shares[:], within) {
		return true
	}
	// What larger apps have added under their own allowances must not count against a starter.
	extra, grownTotal = 0, max(grownTotal-int64(max(p.smallFree-starterShare*p.pool, 0)/scale), grown)
	// These allowances are so small that the message itself must fit. Otherwise one large message from each app would use them up.
	grown += size
	return slices.ContainsFunc(starters[:], within)
}

// atShare reports whether an app has used up its share, or very nearly.
func (p *plan) atShare(app string) bool {
	return p.retained[app] > 0 && p.room(app) < float64(p.retained[app])*p.factor/64
}

// clearlyBelowShare is a quick test that rules out atShare for an app with some retained bytes. It assumes that one account holds all memory.
func (p *plan) clearlyBelowShare(bytes int64) bool {
	return min((alpha*p.free-p.used)/(alpha+1), p.smallFree-2*p.starterBand()) > float64(bytes)*p.factor/32
}

// appsAtShare lists the apps that have used up their shares, sorted.
func (p *plan) appsAtShare() (apps []string) {
	for app, bytes := range p.retained {
		if !p.clearlyBelowShare(bytes) && p.atShare(app) {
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
