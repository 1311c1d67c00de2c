package coverage

import (
	"slices"

	"innkeeper/transport/billing/meter"
)

// stepSlackMs allows for the rounding of gaps, and for a restart between the two readings of the clock.
const stepSlackMs = 5 * minuteMs

// ExplainStep decides whether a clock that has gone back from reachedMs is now right. If so, it returns the gap during which it was wrong.
//
// A correction rewrites all usage after the present, so a node that starts in 1970 must not cause one. The step has to undo a leap, which
// looks like a time without samples. Either the clock has returned into that time, and far enough to allow for what was observed
// since, or the step is as long as a leap of at least half an hour in the last week.
//
// If the leader has witnessed the step, its length is the clock's error, and the rest of the leap was ordinary downtime. Otherwise, an
// unknown downtime has shortened the step, so the run under the wrong clock can lie anywhere in the gap.
func (c Coverage) ExplainStep(w meter.Watermark, reachedMs, nowMs int64, witnessed bool) (gap Gap, ok bool) {
	stepMs, skippedMs := reachedMs-nowMs, int64(0)
	for _, leap := range slices.Backward(c.gaps) {
		for _, correction := range w.Corrections {
			if leap.Term <= correction.Term {
				leap.ToMs = min(leap.ToMs, correction.AtMs)
			}
		}
		lengthMs, fromMs := leap.ToMs-leap.FromMs, meter.Minute.Start(leap.FromMs-1)
		if !leap.Kind.Unsampled() || lengthMs <= 0 || leap.ToMs > reachedMs+minuteMs || c.wasBehind(leap.FromMs) {
			continue
		}
		skippedMs += lengthMs
		returned := nowMs < leap.ToMs && stepMs <= skippedMs+stepSlackMs
		sameLength := lengthMs >= 30*minuteMs && reachedMs-leap.ToMs <= 7*24*60*minuteMs && max(stepMs-lengthMs, lengthMs-stepMs) <= stepSlackMs
		if stepMs > 0 && nowMs >= fromMs && (returned || sameLength) {
			if witnessed {
				fromMs = max(fromMs, meter.Minute.Start(leap.ToMs-stepMs-stepSlackMs))
			}
			return Gap{Kind: Clock, FromMs: fromMs, ToMs: meter.Minute.Start(nowMs) + minuteMs, ReachedMs: reachedMs, leapedToMs: leap.ToMs}, true
		}
	}
	return Gap{}, false
}

// Witnessed reports whether the last sample of this term was taken just before the clock went back from a time.
func (w *Writer) Witnessed(reachedMs int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return reachedMs-w.lastMs < minuteMs && w.firstMs < w.lastMs // a term that began behind dates all its samples alike
}

// wasBehind reports whether the clock showed a time after a step that was not corrected. A leap from there only returns to the present.
func (c Coverage) wasBehind(ms int64) bool {
	return slices.ContainsFunc(c.gaps, func(g Gap) bool { return g.Kind == Clock && g.ReachedMs == 0 && ms >= g.FromMs && ms <= g.ToMs })
}
