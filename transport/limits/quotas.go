package limits

import (
	"sync"
	"time"
)

// Decision is the result of Quotas.Acquire.
type Decision uint8

// The decisions.
const (
	Granted   Decision = iota
	Exhausted          // the limit is used up
	Undecided          // no leader could decide in time
)

// waitMax bounds how long a request waits for quota. Replacing a leader takes less time, and clients wait longer.
const waitMax = 7 * time.Second

// Quotas admits connections and channels on one node, within the quota that the leader has granted. It is safe for concurrent use.
type Quotas struct {
	limiters *Limiters
	open     func(n Name, app string) int64 // on this node; it is called with mu held
	wake     func()                         // a report is due

	mu       sync.Mutex
	reserved [NumNames]map[string]int64 // by app: granted, but not open yet
	leases   map[Key]*lease
	waiting  []*waiter
	closed   bool
	reporter reporter
}

// lease is this node's quota under one limit.
type lease struct {
	quota    int64 // that may be open here
	spareMax int64
	hard     int64  // the threshold under which it was granted
	lowered  uint64 // scope.lowered at that time
	idle     int    // consecutive recounts in which nothing was open or waiting

	reported      Usage  // the last that was sent
	reportedUnder uint64 // lowered at that time
	settled       bool   // the leader has answered it, and need not get it again
}

// follow gives up the quota if a limit has been lowered since it was granted, even if it had just been raised.
func (l *lease) follow(s *scope, n Name) {
	if l.lowered != s.lowered {
		l.quota, l.spareMax, l.settled = 0, 0, false
	}
	l.hard, l.lowered = s.limits[n].Hard, s.lowered
}

type waiter struct {
	name  Name
	app   string
	since time.Time
	done  func(Decision, Scope)
}

// NewQuotas returns Quotas without any quota. open counts an app's connections or channels on this node. wake is called when the node
// should report without waiting for the next interval.
func NewQuotas(limiters *Limiters, open func(n Name, app string) int64, wake func()) *Quotas {
	q := &Quotas{limiters: limiters, open: open, wake: wake, leases: map[Key]*lease{}}
	q.reporter.watched = map[Scope]struct{}{}
	for i := range q.reserved {
		q.reserved[i] = map[string]int64{}
	}
	return q
}

// Limited reports whether an app needs Acquire to open one more.
func (q *Quotas) Limited(n Name, app string) bool {
	v := q.limiters.Of(app).view.Load()
	return v != nil && v.atOnce[n]
}

// Acquire requests quota for one connection or channel. done is called exactly once, possibly before Acquire returns. After Granted, the
// caller must call Commit. Otherwise done receives the scope that lacks quota.
func (q *Quotas) Acquire(now time.Time, n Name, app string, done func(Decision, Scope)) {
	q.mu.Lock()
	if q.closed {
		q.mu.Unlock()
		done(Undecided, "")
		return
	}
	if q.reserve(n, app) == "" {
		q.mu.Unlock()
		done(Granted, "")
		return
	}
	q.waiting = append(q.waiting, &waiter{name: n, app: app, since: now, done: done})
	q.mu.Unlock()
	q.wake()
}

// Commit ends a reservation. open makes the connection or channel count as open, or is nil if it will not be opened. It runs with the lock
// held, so that a recount sees either the reservation or its result.
func (q *Quotas) Commit(n Name, app string, open func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if open != nil {
		open()
	}
	if q.reserved[n][app]--; q.reserved[n][app] <= 0 {
		delete(q.reserved[n], app)
	}
	q.limiters.UsageChanged(app)
}

// reserve takes one unit if each of the app's scopes has quota, and otherwise returns one that has none. q.mu is held.
func (q *Quotas) reserve(n Name, app string) (lacking Scope) {
	for _, s := range q.limiters.Of(app).scopes() {
		if s.limits[n].Hard == 0 {
			continue
		}
		l := q.leases[Key{s.id, n}]
		if l == nil {
			return s.id
		}
		if l.follow(s, n); q.used(n, s.id) >= l.quota {
			return s.id
		}
		l.idle = 0
	}
	q.reserved[n][app]++
	q.limiters.UsageChanged(app)
	return ""
}

// used returns what a scope has open or reserved on this node. q.mu is held.
func (q *Quotas) used(n Name, scope Scope) (sum int64) {
	if app, ok := scope.App(); ok {
		return q.reserved[n][app] + q.open(n, app)
	}
	for app := range q.limiters.Apps(scope) {
		sum += q.reserved[n][app] + q.open(n, app)
	}
	return sum
}

// End applies the answer to the report of Begin, and decides on the waiting requests. The answer is nil if there was none.
func (q *Quotas) End(now time.Time, a *Answer) {
	q.mu.Lock()
	q.reporter.answered(a)
	var exhausted map[Key]time.Duration
	if a != nil {
		exhausted = q.apply(a)
	}
	var decisions []func()
	left := q.waiting[:0]
	for _, w := range q.waiting {
		lacking := q.reserve(w.name, w.app)
		// A client that reconnects is refused only if every node has counted since. Its old connection may be on one that hangs.
		switch age, isExhausted := exhausted[Key{lacking, w.name}]; {
		case lacking == "":
			decisions = append(decisions, func() { w.done(Granted, "") })
		case isExhausted && age <= max(now.Sub(w.since), 0):
			decisions = append(decisions, func() { w.done(Exhausted, lacking) })
		case now.Sub(w.since) >= waitMax:
			decisions = append(decisions, func() { w.done(Undecided, lacking) })
		default:
			left = append(left, w)
		}
	}
	clear(q.waiting[len(left):])
	q.waiting = left
	q.mu.Unlock()
	for _, announce := range decisions {
		announce()
	}
	if a != nil && a.Resend {
		q.wake()
	}
}

// apply updates the leases. It returns the limits that are used up, with the age of the oldest report that shows it. q.mu is held.
func (q *Quotas) apply(a *Answer) map[Key]time.Duration {
	exhausted := map[Key]time.Duration{}
	for _, g := range a.Grants {
		l := q.leases[g.Key]
		if l == nil || l.hard != g.Hard || l.lowered != l.reportedUnder || g.Pending {
			continue // with another threshold, the leader or this node has not applied a change yet
		}
		l.quota, l.spareMax, l.settled = l.reported.Used+l.reported.Spare+g.Amount, g.SpareMax, true
		if g.Exceeded {
			l.quota, l.settled = 0, false
		}
		if g.Exhausted {
			exhausted[g.Key] = time.Duration(g.AgeMs) * time.Millisecond
		}
	}
	for _, key := range a.Recalled {
		if l := q.leases[key]; l != nil {
			l.settled, q.reporter.watched[key.Scope] = false, struct{}{}
		}
	}
	return exhausted
}

// Waiting reports whether a request waits for quota.
func (q *Quotas) Waiting() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) > 0
}

// Close refuses the waiting requests and all later ones.
func (q *Quotas) Close() {
	q.mu.Lock()
	waiting := q.waiting
	q.waiting, q.closed = nil, true
	q.mu.Unlock()
	for _, w := range waiting {
		w.done(Undecided, "")
	}
}
