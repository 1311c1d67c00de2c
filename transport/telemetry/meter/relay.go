package meter

import "slices"

// A node that has just restarted may become the leader without having received the last report of a boot that is dead by now. The other nodes
// relay that report to it. A report has all that a boot has ever counted, so the leader must accept it only while the baselines of that boot
// cannot have been forgotten.

// Relays returns the counters that each dead boot has reported last.
func (b *Board) Relays() (reports []*Report) {
	for id, k := range b.boots {
		if k.goneMs == 0 || len(k.apps) == 0 {
			continue
		}
		r := &Report{N: k.n, Of: id, StartedMs: k.startedMs, Apps: slices.Clone(k.apps)}
		for i := range r.Apps {
			r.Apps[i].Connections = 0
		}
		reports = append(reports, r)
	}
	return reports
}

// Accepts reports whether the meter knows how much of a relayed report has been counted.
func (m *Meter) Accepts(r *Report, nowMs int64) bool {
	return nowMs-max(m.baselines.bootSeenMs[r.Of], r.StartedMs) <= bootsKept
}

// RecallBoots passes on which boots were alive at the watermark. The baselines of an idle boot do not show that, because they are not written.
func (m *Meter) RecallBoots(w Watermark) {
	for _, id := range w.Boots {
		m.baselines.bootSeenMs[id] = max(m.baselines.bootSeenMs[id], w.FinalMs)
	}
}
