package meter

import (
	"fmt"
	"testing"
)

func TestRelayedReportIsAcceptedOnlyWithItsBaselines(t *testing.T) {
	nowMs := march.UnixMilli()
	longAgo, lately := nowMs-bootsKept-1, nowMs-minuteMs
	for name, c := range map[string]struct {
		startedMs int64
		watermark Watermark
		want      bool
	}{
		"young boot":             {startedMs: lately, want: true},
		"forgotten boot":         {startedMs: longAgo, watermark: Watermark{FinalMs: lately, Boots: []string{"other"}}},
		"boot of an old version": {},
		"idle boot":              {startedMs: longAgo, watermark: Watermark{FinalMs: lately, Boots: []string{"dead"}}, want: true},
		"old watermark":          {startedMs: longAgo, watermark: Watermark{FinalMs: longAgo, Boots: []string{"dead"}}},
	} {
		board := NewBoard()
		board.Take("dead", &Report{N: 7, StartedMs: c.startedMs, Apps: []App{{ID: "x", Connections: 2, Counters: Counters{InboundREST: 5}}}})
		board.Take("live", &Report{N: 7, Apps: []App{{ID: "x"}}})
		board.Live([]string{"live"}, nowMs)
		relays := board.Relays()
		if len(relays) != 1 {
			t.Fatalf("%s: the relays are %+v", name, relays)
		}
		r, err := DecodeReport(relays[0].Append(nil))
		if err != nil || r.Of != "dead" || r.N != 7 || r.Apps[0] != (App{ID: "x", Counters: Counters{InboundREST: 5}}) {
			t.Fatalf("%s: the relay is %+v, %v", name, r, err)
		}
		m, _ := Resume(2, nil, DefaultRetention, func(string) string { return "" })
		if m.RecallBoots(c.watermark); m.Accepts(r, nowMs) != c.want {
			t.Errorf("%s: accepted is %v, want %v", name, !c.want, c.want)
		}
	}
}

// However long a tick takes and however often the leader changes, the baselines outlast the acceptance of a report, and are then dropped.
func TestSavedReportIsCountedAtMostOnce(t *testing.T) {
	for ticks := range heldTicks + 4 {
		s := newSite(t)
		s.send(1000, "x")
		saved := &Report{N: 9, Of: "boot", Tick: s.watermark.Tick(), Apps: []App{{ID: "x", Counters: Counters{InboundREST: 3}}}}
		sample := func() {
			s.nowMs += hourMs
			s.meter.Sample(s.nowMs, s.board)
			s.log.write(s.meter, s.nowMs)
		}
		for range ticks {
			s.watermark, s.board = s.meter.NextTick(s.watermark, false), NewBoard()
			s.lead()
			s.meter.HoldBaselines(s.watermark)
			sample()
		}
		want := uint64(1)
		if ticks <= acceptedTicks {
			want = 3
		}
		awaits := func() bool {
			a := NewArchive(s.log)
			return !saved.Expired(a.Watermark()) && a.Uncommitted(saved.Of, saved.Apps[0]) != Counters{}
		}
		awaited := awaits()
		if s.meter.Accepts(saved, s.nowMs) {
			s.board.Take(saved.Of, saved)
		}
		sample()
		if got := s.meter.Running("a/x", Month).Row.Counters[InboundREST]; got != want || awaited != (want == 3) || awaits() {
			t.Errorf("after %d ticks, %d messages are counted, want %d; the report was awaited: %v", ticks, got, want, awaited)
		}
		if kept := len(s.meter.NextTick(s.watermark, false).LastTicks) > 0; kept != (ticks <= heldTicks) {
			t.Errorf("after %d ticks, the boot is kept: %v", ticks, kept)
		}
	}
}

// Three boots have saved one message each: in a period that is final, during the downtime, and just before the first sample.
func TestSavedReportsAreDatedAtTheirStops(t *testing.T) {
	s := newSite(t)
	s.send(dayMs, "x")
	stopMs := s.nowMs
	s.nowMs, s.board = stopMs+5*dayMs, NewBoard()
	s.lead()
	s.meter.SetWatermark(s.watermark.FinalMs)
	var saved []*Report
	for boot, ms := range map[string]int64{"final": stopMs - dayMs, "down": stopMs + 2*dayMs, "recent": s.nowMs - 1000} {
		report := &Report{N: 1, Of: boot, SavedMs: ms, Apps: []App{{ID: "x", Counters: Counters{InboundREST: 1}}}}
		s.board.Take(boot, report)
		saved = append(saved, report)
	}
	s.meter.Backdate(saved, s.nowMs)
	s.send(0)
	if counted := s.meter.Counted(); len(counted) != len(saved) {
		t.Errorf("quotas are checked for the increases %v", counted)
	}
	for _, series := range []string{"a/x", "t/x"} {
		days, _, err := NewArchive(s.log).Find(Query{Series: series, Unit: Day, ToMs: maxMs, Limit: 10})
		got := map[int64]uint64{}
		for _, day := range days {
			got[(day.StartMs-Day.Start(stopMs))/dayMs] = day.Row.Counters[InboundREST]
		}
		if err != nil || len(got) != 3 || got[0] != 2 || got[2] != 1 || got[5] != 1 {
			t.Errorf("%s has these messages by day: %v, %v", series, got, err)
		}
	}
}

func TestBaselinesForAnAbsentNodeAreBounded(t *testing.T) {
	s := newSite(t)
	for restarts := range 50 {
		boot, board := fmt.Sprint("boot", restarts), NewBoard()
		s.nowMs += hourMs
		board.Live([]string{boot}, s.nowMs)
		s.meter.HoldBaselines(s.watermark)
		s.meter.Sample(s.nowMs, board)
		s.watermark.Boots = []string{boot}
		s.watermark = s.meter.NextTick(s.watermark, true)
		if w := s.watermark; restarts <= spareBoots && w.Advances > 0 || len(w.LastTicks) > 2+spareBoots+heldTicks {
			t.Fatalf("after %d restarts, the watermark is %+v", restarts, w)
		}
	}
}
