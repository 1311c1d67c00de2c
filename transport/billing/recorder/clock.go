package recorder

import (
	"time"

	"innkeeper/transport/billing/coverage"
	"innkeeper/transport/billing/meter"
)

// clockState describes a clock that is far behind the recorded usage. The zero value is one that is not.
type clockState struct {
	reachedMs int64 // the latest time of that usage
	// undecided pauses the samples until correctClock has examined the step. Counters lose nothing by waiting.
	undecided bool
	// marked is the time that the clock has repeated so far, if the step cannot be corrected.
	marked meter.Period
}

// checkClock reports whether a sample may be taken. Recorder.mu is held.
func (t *term) checkClock(nowMs int64) bool {
	reachedMs, ahead := t.meter.Ahead(nowMs)
	switch c, minute := &t.clock, meter.Minute.Start(nowMs); {
	case c.undecided:
	case c.reachedMs == 0 && !ahead, nowMs >= reachedMs:
		*c = clockState{}
	case c.reachedMs == 0, !c.marked.Empty() && (minute < c.marked.FromMs || minute > c.marked.ToMs): // a first or a further step
		*c = clockState{reachedMs: reachedMs, undecided: true}
	case minute >= c.marked.ToMs:
		if c.marked.Empty() {
			c.marked.FromMs = minute
			t.markMisdated(meter.Period{FromMs: meter.Minute.Start(reachedMs), ToMs: meter.Minute.End(meter.Minute.Start(reachedMs))})
		}
		c.marked.ToMs = meter.Minute.End(minute)
		t.markMisdated(c.marked)
	}
	return !t.clock.undecided
}

func (t *term) markMisdated(p meter.Period) {
	t.coverage.Note(coverage.Gap{Kind: coverage.Clock, FromMs: p.FromMs, ToMs: p.ToMs, Term: t.coverage.Term})
}

// correctClock decides about a step of the clock, if there is one. A correction ends the term, and this node takes over again.
// All usage from before the step must be committed.
func (r *Recorder) correctClock(t *term, clock clockState) (handled bool, err error) {
	if !clock.undecided {
		return false, nil
	}
	corrected, err := t.commitCorrection(clock.reachedMs)
	if err != nil {
		return true, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	reached := time.UnixMilli(clock.reachedMs).UTC()
	if corrected {
		r.c.Logger.Warn("the clock was ahead; the usage of that time moves to the current minute, and its periods are marked as incomplete", "reached", reached)
		r.endTerm()
		r.due.Raise()
	} else {
		r.c.Logger.Warn("the clock is behind the recorded usage; new usage is dated at that time until the clock reaches it", "reached", reached)
		t.clock.undecided = false
	}
	return true, nil
}

// commitCorrection records the gap and then the correction, if the step undoes a recorded leap.
func (t *term) commitCorrection(reachedMs int64) (corrected bool, err error) {
	if err := t.confirmWatermark(); err != nil {
		return false, err
	}
	if t.watermark.MeterTerm(t.number) > t.coverage.Term {
		return true, nil // an earlier attempt has succeeded
	}
	if err := t.coverage.Record(t.ctx); err != nil { // the leap may have just happened
		return false, err
	}
	nowMs := t.c.Clock.Earliest().UnixMilli()
	gap, explained := coverage.Read(t.c.Log).ExplainStep(t.watermark, reachedMs, nowMs, t.coverage.Witnessed(reachedMs))
	if !explained {
		return false, nil
	}
	next := t.watermark.Corrected(t.number, nowMs)
	gap.Term = next.MeterTerm(t.number)
	if t.c.Attributions != nil {
		gap.Scope, err = t.coverage.RecordScope(t.ctx, gap, t.c.Attributions.Book)
		if err != nil {
			return false, err
		}
	}
	t.coverage.Note(gap)
	if err := t.coverage.Record(t.ctx); err != nil {
		return false, err
	}
	return true, t.writeWatermark(next)
}

// AheadMs returns the future time at which this node dates new usage, or 0.
func (r *Recorder) AheadMs() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.term == nil || r.term.clock.undecided {
		return 0
	}
	return r.term.clock.reachedMs
}
