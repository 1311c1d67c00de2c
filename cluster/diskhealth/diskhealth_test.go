package diskhealth

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func repeat(n int, samples ...sample) []sample { return slices.Repeat(samples, n) }

func TestDetector(t *testing.T) {
	const ms = time.Millisecond
	full, low := sample{space: Space{Full: true, Low: true}}, sample{space: Space{Low: true}}
	slowWrite := []sample{{pending: 250 * ms}, {pending: 500 * ms}, {completed: 700 * ms}}
	for _, tc := range []struct {
		name    string
		samples []sample
		want    Condition
	}{
		{"idle", repeat(30, sample{}), OK},
		{"busy with writes of 400 ms", repeat(50, sample{pending: 200 * ms, completed: 400 * ms}), OK},
		{"a write pending for under a second", []sample{{pending: 999 * ms}}, OK},
		{"a write pending for a second", []sample{{pending: time.Second}}, Stalled},
		{"a stall that has ended", []sample{{pending: 1750 * ms}, {completed: 1900 * ms}, {completed: ms}}, OK},
		{"a long snapshot", repeat(50, sample{bulk: time.Minute}), OK},
		{"one slow write", slowWrite, OK},
		{"two slow writes", repeat(2, slowWrite...), Slow},
		{"the next write is not yet known to be slow", append(repeat(2, slowWrite...), slowWrite[0]), Slow},
		{"slow writes that ended a second ago", append(repeat(7, slowWrite...), repeat(4, sample{})...), OK},
		{"a slow write every three seconds", repeat(10, append(repeat(9, sample{}), slowWrite...)...), OK},
		{"the log waits for space", []sample{{pending: time.Second, noSpace: true}}, NoSpace},
		{"the message store waits for space", []sample{{space: Space{Full: true, Blocked: time.Second}}}, NoSpace},
		{"filling up", []sample{low}, Low},
		{"full", []sample{low, full}, Full},
	} {
		var d detector
		var got reading
		for _, s := range tc.samples {
			got = d.observe(s)
		}
		if got.condition != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got.condition, tc.want)
		}
	}
}

func TestEvacuationBeginsWhenFullAndEndsWhenNoLongerLow(t *testing.T) {
	full, low := Space{Full: true, Low: true}, Space{Low: true}
	var d detector
	for i, step := range []struct {
		lasts time.Duration
		space Space
		want  bool
	}{
		{time.Minute, low, false}, {evacuateAfter - tick, full, false}, {tick, full, true},
		{time.Minute, low, true}, {tick, Space{}, false}, {time.Minute, low, false},
	} {
		var got reading
		for range step.lasts / tick {
			got = d.observe(sample{space: step.space})
		}
		if got.evacuate != step.want {
			t.Errorf("step %d: evacuate is %v", i, got.evacuate)
		}
	}
}

func TestPolicy(t *testing.T) {
	type step struct {
		lasts time.Duration
		reading
		checks
		want stage // at the end
	}
	stalled, slow, healthy := reading{condition: Stalled, latency: 2 * time.Second}, reading{condition: Slow, latency: time.Second}, reading{}
	passing := checks{passed: checksToSuspend}
	suspend := step{suspendStalled + tick, stalled, passing, suspended}
	for name, steps := range map[string][]step{
		"no healthy quorum":           {{time.Hour, stalled, checks{}, serving}},
		"a single good check":         {{time.Minute, stalled, checks{passed: 1}, abdicated}, {tick, stalled, checks{}, suspended}},
		"a failed check":              {{tick, stalled, passing, abdicated}, {time.Second, stalled, checks{}, abdicated}},
		"slow":                        {{suspendSlow, slow, passing, abdicated}, {tick, slow, passing, suspended}},
		"slow, and nobody else leads": {{tick, slow, passing, abdicated}, {tick, slow, checks{leaderless: checksToReturn}, serving}},
		"separate short stalls":       {{suspendStalled, stalled, passing, abdicated}, {tick, healthy, passing, serving}, {suspendStalled, stalled, passing, abdicated}},
		"sole copy": {
			{soleCopyPatience, stalled, checks{passed: 9, soleCopy: true}, abdicated}, {tick, stalled, checks{passed: 9, soleCopy: true}, suspended},
		},
		"a relapse restarts the hold-down": {
			suspend, {holdDownMin - tick, healthy, passing, suspended}, {tick, reading{condition: OK, latency: slowWrite}, passing, suspended},
			{holdDownMin - tick, healthy, passing, suspended}, {tick, healthy, passing, rejoining},
		},
		"without a leader a slow node returns, but not a hung one": {
			suspend, {time.Hour, stalled, checks{leaderless: 9}, suspended}, {time.Hour, slow, checks{}, suspended},
			{tick, slow, checks{leaderless: checksToReturn}, rejoining},
		},
		"a full disk needs its reserve back": {
			suspend, {tick, reading{condition: NoSpace, latency: time.Second}, passing, suspended}, {time.Hour, reading{condition: Full}, passing, suspended},
			{holdDownMin, reading{condition: Low}, passing, rejoining},
		},
	} {
		p := policy{holdDown: holdDownMin}
		for i, s := range steps {
			for range s.lasts / tick {
				p.next(s.reading, s.checks)
			}
			if p.stage != s.want {
				t.Errorf("%s, step %d: stage %d, want %d", name, i, p.stage, s.want)
			}
		}
	}
}

func TestOnlyAMinorityIsCordoned(t *testing.T) {
	type byNode = map[string]message
	low, full, asks := message{condition: Low}, message{condition: Full}, message{condition: Full, evacuate: true}
	suspect, impaired := message{impairment: Impairment{Problem: "stalls"}}, message{impairment: Impairment{Problem: "stalls", Handover: true}}
	small := message{impairment: Impairment{Problem: "is small", Handover: true, Required: true}}
	for _, tc := range []struct {
		members string
		reports byNode
		want    string
	}{
		{"a", byNode{"a": asks}, ""},
		{"a b", byNode{"a": asks}, ""},
		{"a b c", byNode{"a": {}, "b": asks}, "b"},
		{"a b c", byNode{"b": full}, ""},
		{"a b c", byNode{"a": full, "b": asks}, ""},
		{"a b c", byNode{"a": low, "b": asks}, ""},
		{"a b", byNode{"joining": asks}, "joining"},
		{"a b c", byNode{"a": asks, "gone": low}, "a"},
		{"a b c d e", byNode{"a": asks, "c": asks}, "a c"},
		{"a b c", byNode{"b": impaired}, "b"},
		{"a b c", byNode{"b": suspect}, ""},
		{"a b", byNode{"b": impaired}, ""},
		{"a b c", byNode{"a": suspect, "b": impaired}, ""},
		{"a b c", byNode{"a": impaired, "b": impaired}, ""},
		{"a b c", byNode{"a": low, "b": impaired}, ""},
		{"a b c", byNode{"a": asks, "b": impaired}, "a"},
		{"a b c d e", byNode{"a": asks, "b": impaired}, "a b"},
		{"a b", byNode{"b": small}, "b"},
		{"a b c", byNode{"a": impaired, "b": small}, "b"},
		{"a b c", byNode{"a": asks, "b": small}, "b"},
	} {
		if got := strings.Join(cordon(strings.Fields(tc.members), tc.reports), " "); got != tc.want {
			t.Errorf("members %s, reports %v: cordoned %q, want %q", tc.members, tc.reports, got, tc.want)
		}
	}
}

func TestHoldDownGrowsWhileADiskFlaps(t *testing.T) {
	var h History
	now := time.Unix(1, 0)
	var got []time.Duration
	for _, inService := range []time.Duration{0, 1, 1, 1, 1, 1, 1, 1, flapWindow} {
		now = now.Add(inService)
		got = append(got, h.nextHoldDown(now)/time.Second)
		h.noteRejoin(now)
	}
	if want := []time.Duration{3, 6, 12, 24, 48, 96, 120, 120, 3}; !slices.Equal(got, want) {
		t.Errorf("hold-down times are %d s, want %d s", got, want)
	}
}

// A paused or starved process takes no samples, and must not blame its disk for that time.
func TestTimeWithoutCPUIsNotDiskLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		done := tracker.BeginWrite()
		time.Sleep(time.Minute)
		if s := tracker.sample(); s.pending != tick {
			t.Errorf("pending for %v after a pause, want one tick", s.pending)
		}
		for range 3 {
			time.Sleep(tick)
			tracker.sample()
		}
		done()
		if s := tracker.sample(); s.pending != 0 || s.completed != 5*tick {
			t.Errorf("got %+v, want a completed write of five ticks", s)
		}
	})
}

func TestMessagesTolerateLaterVersions(t *testing.T) {
	for _, want := range []message{
		{condition: Stalled, probe: true, evacuate: true},
		{impairment: Impairment{Problem: "stalls"}},
		{impairment: Impairment{Problem: "is small", Handover: true, Required: true}},
		{impairment: Impairment{Problem: "stalls", Handover: true}},
		{condition: Full, evacuate: true, impairment: Impairment{Problem: "stalls", Handover: true}},
	} {
		b := want.encode()
		if got, err := decodeMessage(append(b, 1, 2, 3)); err != nil || got != want {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
		if _, err := decodeMessage(b[:len(b)-1]); err == nil {
			t.Errorf("%+v was accepted although it is truncated", want)
		}
		if asks := want.evacuate || want.impairment.Handover; asks != (b[1]&flagEvacuate != 0) {
			t.Errorf("earlier releases would misread %+v", want)
		}
	}
}

func FuzzDiskReport(f *testing.F) {
	f.Add(message{impairment: Impairment{Problem: "stalls", Handover: true}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := decodeMessage(b); err == nil {
			if again, err := decodeMessage(m.encode()); err != nil || again != m {
				t.Errorf("%+v became %+v, %v", m, again, err)
			}
		}
	})
}
