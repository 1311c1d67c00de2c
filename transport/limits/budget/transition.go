package budget

import "time"

// A change of the members disturbs the measurements from which the plan is derived. This file keeps the apps' shares steady meanwhile.

const (
	// For moveTime after the members have changed, a channel that moves can be in the reports of two owners, or of none.
	moveTime = 10 * time.Second
	// reportLag is longer than the previous owner of a channel takes to report that it has handed it over.
	reportLag = 500 * time.Millisecond
	// capacitySlack is the part of its limit by which a node may overstate its capacity after another node has left. It is less than the
	// distance between the capacity and the use at which the node refuses new clients.
	capacitySlack = 1.0 / 20
)

// baseline is what the apps retained before channels began to move.
type baseline struct {
	retained map[string]int64
	added    map[string]int64 // Accounting.Added by app, at the same time
	at       time.Time
}

// bounds limits plan.retained while channels move. The zero value limits nothing.
type bounds struct {
	before map[string]int64
	// grown returns what this node has added for an app since.
	grown func(app string) int64
}

// apply corrects the reported sizes. An app has not shrunk, and this node assumes that every owner has added as much as it has itself.
// Each owner therefore still admits only its part of the app's room.
func (b bounds) apply(retained map[string]int64, owners int) {
	if b.before == nil {
		return
	}
	for app, bytes := range retained {
		retained[app] = min(bytes, b.before[app]+max(b.grown(app), 0)*int64(owners))
	}
	for app, bytes := range b.before {
		retained[app] = max(retained[app], bytes)
	}
}

// bounds returns the bounds for a plan. added is Accounting.Added by app.
func (b baseline) bounds(now time.Time, added map[string]int64) bounds {
	if !b.valid(now) {
		return bounds{}
	}
	return bounds{b.retained, func(app string) int64 { return added[app] - b.added[app] }}
}

func (b baseline) valid(now time.Time) bool { return now.Sub(b.at) <= moveTime }

// arrival derives the baseline on a node that has just joined, and so has no earlier plan.
type arrival struct {
	retained        map[string]int64
	settled, recent []Usage // this node's reports: one that is at least reportLag old, and its successor
	recentAt        time.Time
}

// baseline returns the highest sizes so far in which no channel is counted twice. There is none beside a node that sends no reports.
func (a *arrival) baseline(now, joined time.Time, self *Report, nodes []node) baseline {
	if now.Sub(a.recentAt) >= reportLag {
		a.settled, a.recent, a.recentAt = a.recent, self.Apps, now
	}
	retained := map[string]int64{}
	for _, n := range nodes {
		var apps []Usage
		switch {
		case n.Report == self:
			apps = a.settled
		case n.Report != nil:
			apps = n.Apps
		case !n.awaited:
			return baseline{}
		}
		for _, u := range apps {
			retained[u.App] += u.Owned
		}
	}
	for app, bytes := range a.retained {
		retained[app] = max(retained[app], bytes)
	}
	a.retained = retained
	return baseline{retained: retained, at: joined}
}

// departure is what this node reported before another node left. The clients and channels that arrive lower its capacity, and the dynamic
// threshold would multiply that loss, so that an app just below its share would be refused because of a restart.
type departure struct {
	capacity, clients int64
	at                time.Time
}

// record notes that a node has left. last is this node's latest report.
func (d *departure) record(now time.Time, last *Report) {
	*d = departure{last.Capacity, last.Clients, now}
}

// steady changes a report so that the shares are not lower than before the departure, for reserveReturnsAfter.
func (d *departure) steady(now time.Time, r *Report) {
	if now.Sub(d.at) > reserveReturnsAfter {
		return
	}
	r.Capacity = max(r.Capacity, min(d.capacity, r.Capacity+int64(capacitySlack*float64(r.Limit))))
	r.Clients = min(r.Clients, d.clients)
}
