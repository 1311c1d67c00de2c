package cluster

// coldWatch notices, in the term of one leader, that the cluster comes back from an outage: all its members had stopped, or were
// without a lease for seconds since there was no majority. It does when the leader itself had just started or lived through an outage,
// and so did all members from before, unless they turn out to be replaced or dead.
type coldWatch struct {
	open bool
	mark int64 // of the outage before, when this began
	self Peer
	old  map[Peer]bool // live boots from before the stop, as far as this leader can tell
}

// newColdWatch begins a term. recovering: this boot lived through an outage, or took part in the recovery under an earlier leader.
func newColdWatch(view *View, self Peer, recovering bool) coldWatch {
	w := coldWatch{
		open: len(view.Members) > 0 && (recovering || !view.holds(self)),
		mark: view.ColdMs,
		self: self,
		old:  map[Peer]bool{},
	}
	for _, p := range view.core().live() {
		if p != self {
			w.old[p] = true
		}
	}
	return w
}

// underWay says whether the recovery is not in the log yet. That may be applied here before the leader hears of its commit.
func (w *coldWatch) underWay(view *View) bool { return w.open && view.ColdMs == w.mark }

// renewed says that p holds a lease, and whether p says that it is itself part of the recovery.
func (w *coldWatch) renewed(p Peer, recovering bool) {
	switch {
	case !w.old[p]:
	case recovering:
		delete(w.old, p)
	default:
		w.open = false // somebody had a lease throughout: clients could go there
	}
}

// completes says whether, once members are what they will be, the leader is one and nobody from before is left.
func (w *coldWatch) completes(members []Member) bool {
	if !w.open {
		return false
	}
	member := false
	for _, m := range members {
		if m.State != Dead && w.old[m.Peer()] {
			return false
		}
		member = member || m.State != Dead && m.Peer() == w.self
	}
	return member
}

// done says that the change that completed the recovery is committed.
func (w *coldWatch) done() { w.open = false }
