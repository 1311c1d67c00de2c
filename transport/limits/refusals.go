package limits

import (
	"sync"
	"sync/atomic"
)

// refusalRepeats is in how many reports a changed count of refusals appears, in case some are lost.
const refusalRepeats = 5

// refusalCounts counts the refusals of each limit since the start.
type refusalCounts struct{ byKey sync.Map } // Key → *refusalCount

type refusalCount struct {
	total atomic.Uint64
	// Only RecentRefusals uses these.
	seen    uint64
	repeats int
}

// Refused counts a refusal.
func (r *refusalCounts) Refused(k Key) {
	n, ok := r.byKey.Load(k)
	if !ok {
		n, _ = r.byKey.LoadOrStore(k, new(refusalCount))
	}
	n.(*refusalCount).total.Add(1)
}

// RefusalsOf returns how often a limit has refused a request on this node.
func (r *refusalCounts) RefusalsOf(k Key) uint64 {
	if n, ok := r.byKey.Load(k); ok {
		return n.(*refusalCount).total.Load()
	}
	return 0
}

// Refusals is RefusalsOf for all limits.
func (r *refusalCounts) Refusals() map[Scope][NumNames]uint64 {
	return r.collect(func(*refusalCount) bool { return true })
}

// RecentRefusals is Refusals without the counts that have not changed for several calls. Calls must not overlap.
func (r *refusalCounts) RecentRefusals() map[Scope][NumNames]uint64 {
	return r.collect(func(n *refusalCount) bool {
		if total := n.total.Load(); total != n.seen {
			n.seen, n.repeats = total, 0
		}
		n.repeats++
		return n.repeats <= refusalRepeats
	})
}

func (r *refusalCounts) collect(include func(*refusalCount) bool) map[Scope][NumNames]uint64 {
	all := map[Scope][NumNames]uint64{}
	for key, found := range r.byKey.Range {
		if k, n := key.(Key), found.(*refusalCount); include(n) {
			counts := all[k.Scope]
			counts[k.Name] = n.total.Load()
			all[k.Scope] = counts
		}
	}
	return all
}
