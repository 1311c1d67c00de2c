package coverage

import (
	"testing"

	"innkeeper/transport/billing/meter"
)

func TestOnlyAStepThatUndoesALeapIsCorrected(t *testing.T) {
	const hour, day, base = 60 * minuteMs, 24 * 60 * minuteMs, 1_800_000_000_000
	leap := func(fromMs, toMs int64) Gap {
		return Gap{Kind: Unobserved, FromMs: base + fromMs + 1000, ToMs: base + toMs, Term: 1}
	}
	for name, c := range map[string]struct {
		gaps             []Gap
		corrections      []meter.Correction
		reachedMs, nowMs int64
		want             bool
	}{
		"a start 40 days ahead":      {gaps: []Gap{leap(0, 40*day)}, reachedMs: 40*day + hour, nowMs: day, want: true},
		"two leaps":                  {gaps: []Gap{leap(0, 40*day), leap(40*day+hour, 400*day)}, reachedMs: 400 * day, nowMs: hour, want: true},
		"local time for three days":  {gaps: []Gap{leap(0, 2*hour)}, reachedMs: 3*day + 2*hour, nowMs: 3 * day, want: true},
		"a start in 1970":            {gaps: []Gap{leap(0, 40*day)}, reachedMs: 41 * day, nowMs: -base},
		"no leap":                    {reachedMs: day},
		"into an old downtime":       {gaps: []Gap{leap(0, 2*day)}, reachedMs: 30 * day, nowMs: day},
		"as long as an old downtime": {gaps: []Gap{leap(0, hour)}, reachedMs: 30*day + hour, nowMs: 30 * day},
		"behind for a second time":   {gaps: []Gap{{Kind: Clock, FromMs: base, ToMs: base + minuteMs}, leap(0, 365*day)}, reachedMs: 365 * day, nowMs: hour},
		"a leap that was corrected": {
			gaps: []Gap{leap(0, 40*day)}, corrections: []meter.Correction{{AtMs: base + hour, Term: 1}}, reachedMs: 41 * day, nowMs: 20 * day,
		},
	} {
		gap, got := Coverage{gaps: c.gaps}.ExplainStep(meter.Watermark{Corrections: c.corrections}, base+c.reachedMs, base+c.nowMs, false)
		if got != c.want || got && (gap.FromMs != base || gap.ToMs != base+c.nowMs+minuteMs) {
			t.Errorf("%s: got %+v, %v", name, gap, got)
		}
	}
}

func TestOnlyARunningClockWitnessesAStep(t *testing.T) {
	const reachedMs = 1_800_000_000_000
	var running, restarted, behind Writer
	for _, ms := range []int64{reachedMs - 1000, reachedMs} {
		running.Sampled(ms)
		behind.Sampled(reachedMs)
	}
	if got := [...]bool{running.Witnessed(reachedMs), restarted.Witnessed(reachedMs), behind.Witnessed(reachedMs)}; got != [...]bool{true, false, false} {
		t.Errorf("got %v", got)
	}
}
