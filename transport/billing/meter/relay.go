package meter

import (
	"cmp"
	"slices"
)

// A leader may not have received the last report of a boot that is dead by now. The other nodes relay that report to it, from memory or, if
// they have stopped meanwhile, from their disks. A report has all that a boot has ever counted, so the leader must accept it only while the
// baselines of that boot cannot have been forgotten.
//
// That time is measured in ticks, which count the advances of the watermark. A tick takes a minute, and none passes while the cluster is down.
const (
	// heldTicks is how long the baselines of a boot are kept after it was last a member.
	heldTicks = bootsKept / minuteMs
	// acceptedTicks is how old a relayed report may be. It leaves time for the report to stay on a board.
	acceptedTicks = heldTicks - 2
	// spareBoots is how many former boots, besides one for each member, can keep their baselines for an absent node.
	spareBoots = 4
)

// lastReportMs is how long the last report of a boot may take to arrive after that boot has left the cluster.
const lastReportMs = 2000

// Expects reports whether a boot is on the board, and is a member or has only just left.
func (b *Board) Expects(id string, nowMs int64) bool {
	k := b.boots[id]
	return k != nil && (k.goneMs == 0 || nowMs-k.goneMs <= lastReportMs)
}

// Relays returns the counters that each dead boot has reported last.
func (b *Board) Relays() []*Report { return b.relays(false) }

// LastReports is Relays for all boots.
func (b *Board) LastReports() []*Report { return b.relays(true) }

func (b *Board) relays(includeLive bool) (reports []*Report) {
	for id, k := range b.boots {
		if k.goneMs == 0 && !includeLive || len(k.apps) == 0 {
			continue
		}
		r := &Report{N: k.n, Of: id, StartedMs: k.startedMs, Tick: k.tick, TrafficMs: k.trafficMs, SavedMs: k.savedMs, Apps: slices.Clone(k.apps)}
		for i := range r.Apps {
			r.Apps[i].Connections = 0
		}
		reports = append(reports, r)
	}
	return reports
}

// Tick returns the current tick, which is at least 1.
func (w Watermark) Tick() uint64 { return w.Advances + 1 }

func (r *Report) acceptedAt(tick uint64, awaited Gateways) bool {
	return tick <= r.Tick+acceptedTicks || awaited.has(r.Of)
}

// Expired reports whether a saved report is too old for a leader to accept.
func (r *Report) Expired(w Watermark) bool { return r.Tick != 0 && !r.acceptedAt(w.Tick(), w.Gateways) }

// Accepts reports whether the meter knows how much of a relayed report has been counted.
func (m *Meter) Accepts(r *Report, nowMs int64) bool {
	if r.Tick != 0 {
		return r.acceptedAt(m.baselines.tick, m.baselines.gateways)
	}
	return nowMs-max(m.baselines.bootSeenMs[r.Of], r.StartedMs) <= bootsKept
}

// Backdate counts accepted reports at their SavedMs, or at the earliest later time that is still open. It skips those
// that no downtime separates from nowMs. Call it immediately before the first sample.
func (m *Meter) Backdate(saved []*Report, nowMs int64) {
	slices.SortFunc(saved, func(a, b *Report) int { return cmp.Compare(a.SavedMs, b.SavedMs) })
	b := NewBoard()
	for i, r := range saved {
		atMs := max(r.SavedMs, m.accrual.latestMs, m.accrual.floorMs)
		if nowMs-atMs <= gapMax {
			return
		}
		b.Take(r.Of, r)
		if i+1 == len(saved) || saved[i+1].SavedMs > atMs {
			m.count(atMs, b)
		}
	}
}

// RecallBoots passes on which boots were alive at the watermark. The baselines of an idle boot do not show that, because they are not written.
func (m *Meter) RecallBoots(w Watermark) {
	for _, id := range w.Boots {
		m.baselines.bootSeenMs[id] = max(m.baselines.bootSeenMs[id], w.FinalMs)
	}
}

// HoldBaselines makes the meter keep the baselines of each boot until a committed watermark shows that it has been gone for long enough.
func (m *Meter) HoldBaselines(committed Watermark) {
	m.baselines.tick, m.baselines.lastTicks, m.baselines.gateways = committed.Tick(), committed.LastTicks, committed.Gateways
}

// NextTick returns a watermark, whose Boots must be current, with the next tick. An absent core node may have saved reports, so the tick
// stays the same until it returns, or until too many baselines have accumulated.
func (m *Meter) NextTick(w Watermark, coreNodeAbsent bool) Watermark {
	current := slices.Clone(w.Boots)
	for _, b := range w.Gateways.Boots {
		if !slices.Contains(w.Boots, b.ID) {
			current = append(current, b.ID)
		}
	}
	if former := len(m.baselines.bootSeenMs) - len(current); !coreNodeAbsent || former > len(w.Boots)+spareBoots {
		w.Advances++
	}
	last := map[string]uint64{}
	for id := range m.baselines.bootSeenMs {
		last[id] = cmp.Or(w.LastTicks[id], w.Tick())
	}
	for _, id := range current {
		last[id] = w.Tick()
	}
	w.LastTicks = last
	return w
}

// held reports whether a report of a boot may still be accepted by its tick.
func (bl *baselines) held(boot string) bool {
	return bl.tick != 0 && bl.tick < cmp.Or(bl.lastTicks[boot], bl.tick)+heldTicks
}

// Uncommitted returns the part of an app's counters on a boot that no committed baseline includes.
func (a *Archive) Uncommitted(boot string, app App) Counters {
	if state, err := a.committedState(); err == nil {
		counted := state.baseline(app.ID, a.Incarnations.OfApp(app.ID), boot)
		app.Counters.sub(&counted)
	}
	return app.Counters
}

// baseline returns how much of a boot's counters the incarnations of an app include.
func (r *stateReader) baseline(app string, incarnations int, boot string) Counters {
	for n := incarnations; n >= 1; n-- {
		s, err := r.series(IncarnationSeries(app, n))
		if err != nil || s == nil {
			continue
		}
		if i := slices.IndexFunc(s.boots, func(b sum) bool { return b.id == boot }); i >= 0 {
			return s.boots[i].counted
		}
	}
	return Counters{}
}
