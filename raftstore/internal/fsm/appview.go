package fsm

// appView is an immutable view of one app's events, or those of AllApps. Its three parts are consecutive ranges of seqs.
type appView struct {
	app     string
	floor   uint64 // the events after it are complete
	folded  fold   // what remains of the events up to the floor; before backlogs are active, it includes other apps' events
	waiting fold
	shared  eventView
	seqs    []uint64 // in shared; unused for AllApps
}

// floor returns the last seq that an app has lost.
func (l *EventLog) floor(app string) uint64 {
	switch {
	case !l.sharesFold():
		return l.backlogs.floor(app)
	case app == AllApps:
		return l.shared.first - 1
	}
	return l.shared.index.trimmed(app)
}

func (l *EventLog) appView(app string) appView {
	v := appView{app: app, floor: l.floor(app), folded: l.fold, shared: l.shared.view(), seqs: l.shared.index.seqs(app)}
	if b := l.backlogs.byApp[app]; b != nil {
		v.folded, v.waiting = b.folded, b.waiting
	}
	return v
}

// walk yields the events after a seq in order, until yield returns false.
func (v *appView) walk(after uint64, yield func(*rawEvent) bool) {
	more := true
	visit := func(e *rawEvent, _ []byte) bool {
		more = v.app != AllApps && v.app != text(e.app) || yield(e)
		return more
	}
	if after < v.floor {
		v.folded.walk(after, visit)
	}
	if more {
		v.waiting.walk(after, visit)
	}
	if !more || after >= v.shared.last {
		return
	}
	if v.app == AllApps {
		v.shared.walk(max(after+1, v.shared.first), yield)
		return
	}
	var e rawEvent
	for _, seq := range seqsAfter(v.seqs, after) {
		if e, _ = v.shared.at(seq); !yield(&e) {
			return
		}
	}
}

// lookup yields the events with the given ascending seqs. It omits those that are no longer retained.
func (v *appView) lookup(seqs []uint64, yield func(*rawEvent)) {
	shared := seqsAfter(seqs, v.shared.first-1)
	if older := seqs[:len(seqs)-len(shared)]; len(older) > 0 {
		v.walk(older[0]-1, func(e *rawEvent) bool {
			for len(older) > 0 && older[0] <= e.seq {
				if older[0] == e.seq {
					yield(e)
				}
				older = older[1:]
			}
			return len(older) > 0
		})
	}
	var e rawEvent
	for _, seq := range shared {
		if seq > v.shared.last {
			return
		}
		if e, _ = v.shared.at(seq); len(e.app) > 0 { // an erased event has no app
			yield(&e)
		}
	}
}

// position returns the highest seq that is equivalent to after, because the app has no event in between.
func (v *appView) position(after uint64) uint64 {
	if after < v.floor {
		return after
	}
	position := max(after, v.shared.last)
	v.walk(after, func(e *rawEvent) bool {
		position = e.seq - 1
		return false
	})
	return position
}

// count returns the number of retained events after a seq. It is an upper bound while the fold includes other apps' events.
func (v *appView) count(after uint64) uint64 {
	n := v.waiting.countAfter(after)
	if after < v.floor {
		n += v.folded.countAfter(after)
	}
	if v.app == AllApps {
		return uint64(n) + v.shared.last - min(max(after, v.shared.first-1), v.shared.last)
	}
	return uint64(n + len(seqsAfter(v.seqs, after)))
}
