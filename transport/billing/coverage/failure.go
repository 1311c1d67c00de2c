package coverage

import (
	"context"
	"slices"

	"innkeeper/transport/billing/meter"
)

// failuresPerDay bounds the gaps of the kind Unreported, which every statement lists. The last one covers the rest of its day.
const failuresPerDay = 4

// NoteFailures adds gaps of the kind Unreported for the next call of Record. It accepts the same periods repeatedly.
func (w *Writer) NoteFailures(periods []meter.Period) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failures = meter.Union(slices.Concat(w.failures, periods))
}

func (w *Writer) recordFailures(ctx context.Context) error {
	w.mu.Lock()
	periods := w.failures
	w.failures = nil
	w.mu.Unlock()
	for i, p := range periods {
		p.FromMs = max(p.FromMs, w.Archive.Watermark().FinalMs) // another leader has recorded the rest, perhaps a second shorter
		gap, needed := Read(w.Log).gapForFailure(p, w.Term)
		if !needed {
			continue
		}
		if err := writeUntil(ctx, w.Log, gap.key(), gap, gap.ToMs+w.Retention[meter.Month].Milliseconds()); err != nil {
			w.NoteFailures(periods[i:])
			return err
		}
	}
	return nil
}

// gapForFailure returns a new or extended gap that covers a period, and no time before it that was not covered already.
func (c Coverage) gapForFailure(p meter.Period, term uint64) (gap Gap, needed bool) {
	if p.Empty() {
		return Gap{}, false
	}
	gap = Gap{Kind: Unreported, FromMs: p.FromMs, ToMs: p.ToMs, Term: term}
	dayMs, sameDay, corrections := meter.Day.Start(p.FromMs), []meter.Period{p}, c.Corrections()
	for _, g := range c.gaps {
		g = g.corrected(corrections)
		switch {
		case g.Kind != Unreported || g.ToMs <= g.FromMs:
		case g.FromMs <= p.FromMs && p.FromMs <= g.ToMs:
			gap.FromMs = g.FromMs
			return gap, p.ToMs > g.ToMs
		case meter.Day.Start(g.FromMs) == dayMs:
			sameDay = append(sameDay, meter.Period{FromMs: g.FromMs, ToMs: g.ToMs})
		}
	}
	if len(meter.Union(sameDay)) >= failuresPerDay { // reports merge gaps that overlap
		gap.ToMs = max(gap.ToMs, meter.Day.End(dayMs))
	}
	return gap, true
}
