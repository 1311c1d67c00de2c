package limits

import (
	"iter"
	"slices"
)

// idleRecounts is after how many recounts without use a sparse report releases a limit. That takes a minute at most.
const idleRecounts = 120

// fullRecountEvery is after how many periodic reports a node recounts all of its scopes, although it has been told of every change.
const fullRecountEvery = 120

// repeatsMax bounds the unchanged limits that a report repeats because they have no grant yet. After a change of the leader that applies to all of
// them, and waiting requests would queue behind a large report.
const repeatsMax = 1000

// ReportOptions select the form of a Report.
type ReportOptions struct {
	// Active yields the apps that have connections or channels on this node. If it is nil, the report covers every scope, which keeps spare
	// quota on every node.
	Active iter.Seq[string]
	// Urgent lets a report recount only the scopes that have waiting requests or changed limits.
	Urgent bool
}

// reporter is what a node knows about the leader's view of its reports.
type reporter struct {
	inFlight *Report
	seq      uint64
	base     uint64             // see Report.Base
	lost     []Usage            // of the last report, if it has had no answer. The leader may or may not have applied it.
	released []Key              // since base
	watched  map[Scope]struct{} // they may have something to report without a change of usage, because they are unsettled or idle
	partly   int                // periodic reports since the last full recount
}

func (r *reporter) answered(a *Answer) {
	sent := r.inFlight
	switch r.inFlight, r.lost = nil, nil; {
	case a == nil:
		r.lost = sent.Usage
	case a.Resend:
		r.base = 0
	default:
		r.base, r.released = sent.Seq, nil
	}
}

// Begin recounts this node's usage, returns the quota that is not worth keeping, and builds a Report. End must follow, whatever becomes of
// the report. ok is false if the previous one has not ended.
func (q *Quotas) Begin(o ReportOptions) (r *Report, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	state := &q.reporter
	if state.inFlight != nil {
		return nil, false
	}
	version, changed, allChanged := q.limiters.takeChanges()
	state.seq++
	r = &Report{Sparse: o.Active != nil, Version: version, Seq: state.seq, Base: state.base}
	continues := r.Base > 0 && !allChanged
	r.Partial = continues && o.Urgent
	c := q.newRecount(r)
	if continues {
		c.repeats = new(repeatsMax)
	}
	if r.Base > 0 {
		c.countLost()
	}
	for _, id := range changed {
		c.count(q.limiters.scope(id))
	}
	for key := range c.waiting {
		c.count(q.limiters.scope(key.Scope))
	}
	switch {
	case r.Partial:
	case continues && r.Sparse && state.partly < fullRecountEvery:
		state.partly++
		c.countChanged()
	default:
		state.partly = 0
		c.countChanged()
		c.countAll(o.Active)
	}
	if r.Base == 0 {
		state.released = nil
	}
	r.Released, state.inFlight = slices.Clone(state.released), r
	return r, true
}

// recount fills in the Usage of one Report. Quotas.mu is held.
type recount struct {
	*Quotas
	report  *Report
	waiting map[Key]int64
	counted map[*scope]struct{}
	repeats *int // that are left of repeatsMax; nil if all are repeated
}

func (q *Quotas) newRecount(r *Report) recount {
	c := recount{q, r, map[Key]int64{}, map[*scope]struct{}{}, nil}
	for _, w := range q.waiting {
		for _, s := range q.limiters.Of(w.app).scopes() {
			c.waiting[Key{s.id, w.name}]++
		}
	}
	return c
}

// countLost repeats the limits of a report without an answer, even if they have not changed since. It must precede the other counts.
func (c recount) countLost() {
	for _, u := range c.reporter.lost {
		if l := c.leases[u.Key]; l != nil {
			l.reported = Usage{}
		}
	}
	for _, u := range c.reporter.lost {
		c.count(c.limiters.scope(u.Scope))
	}
}

// countChanged counts the scopes whose usage has changed, and the watched ones.
func (c recount) countChanged() {
	for _, l := range c.limiters.takeUsed() {
		for _, s := range l.scopes() {
			c.count(s)
		}
	}
	for id := range c.reporter.watched {
		if c.repeats != nil && *c.repeats < 0 {
			break // the others stay watched
		}
		if s := c.limiters.scope(id); s != nil {
			c.count(s)
		} else {
			delete(c.reporter.watched, id)
		}
	}
}

// countAll counts every scope that may be in use, and releases the others.
func (c recount) countAll(active iter.Seq[string]) {
	countApp := func(app string) {
		for _, s := range c.limiters.Of(app).scopes() {
			c.count(s)
		}
	}
	if active == nil {
		for _, s := range c.limiters.scopesWith(Channels, Connections) {
			c.count(s)
		}
	} else {
		for app := range active {
			countApp(app)
		}
		for _, byApp := range c.reserved {
			for app := range byApp {
				countApp(app)
			}
		}
	}
	for key := range c.leases {
		if s := c.limiters.scope(key.Scope); s == nil || s.limits[key.Name].Hard == 0 {
			c.release(key)
		} else {
			c.count(s)
		}
	}
}

// count adds the usage of a scope, which may be nil, unless it has been counted.
func (c recount) count(s *scope) {
	if _, counted := c.counted[s]; counted || s == nil {
		return
	}
	c.counted[s] = struct{}{}
	delete(c.reporter.watched, s.id)
	for _, n := range [...]Name{Channels, Connections} {
		if hard := s.limits[n].Hard; hard > 0 {
			c.add(s, Usage{Key: Key{s.id, n}, Used: c.used(n, s.id), Waiting: c.waiting[Key{s.id, n}], Hard: hard})
		}
	}
}

func (c recount) add(s *scope, u Usage) {
	l, inUse := c.leases[u.Key], u.Used > 0 || u.Waiting > 0
	if c.report.Sparse && !inUse && (l == nil || l.idle >= idleRecounts) {
		c.release(u.Key)
		return
	}
	if l == nil {
		l = &lease{}
		c.leases[u.Key] = l
	}
	if l.idle++; inUse {
		l.idle = 0
	}
	l.follow(s, u.Name)
	u.Spare = max(min(l.quota-u.Used, l.spareMax), 0)
	l.quota = min(l.quota, u.Used+u.Spare)
	if c.report.Base == 0 || u != l.reported || u.Waiting > 0 || !l.settled && c.mayRepeat() {
		l.reported, l.reportedUnder, l.settled = u, l.lowered, false
		c.report.Usage = append(c.report.Usage, u)
	}
	if !l.settled || !inUse {
		c.reporter.watched[u.Scope] = struct{}{}
	}
}

func (c recount) mayRepeat() bool {
	if c.repeats == nil {
		return true
	}
	*c.repeats--
	return *c.repeats >= 0
}

func (c recount) release(key Key) {
	if c.leases[key] != nil {
		delete(c.leases, key)
		c.reporter.released = append(c.reporter.released, key)
	}
}
