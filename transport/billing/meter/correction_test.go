package meter

import (
	"math/rand/v2"
	"testing"
)

// The clock leaps and returns, twice. Apps appear and move meanwhile, and leaders fail while they commit the correction.
func TestCorrectionCountsEveryMessageOnce(t *testing.T) {
	for seed := range uint64(40) {
		s, random := newSite(t), rand.New(rand.NewPCG(seed, 0))
		work := func(apps ...string) {
			for range 1 + random.IntN(4) {
				s.send([]int64{6000, 7 * minuteMs, 5 * hourMs}[random.IntN(3)], apps...)
			}
		}
		for range 2 {
			work("idle", "steady", "sold")
			leapMs := []int64{10 * minuteMs, 3 * hourMs, 40 * dayMs, 400 * dayMs}[random.IntN(4)]
			s.nowMs += leapMs
			work("steady", "new", "sold")
			s.moved["sold"] = true
			work("steady", "sold")
			s.log.compact(t, s.nowMs, 1)
			s.nowMs -= leapMs
			s.watermark = s.watermark.Corrected(s.term, s.nowMs)
			for range 2 {
				s.lead()
				puts := s.meter.Due(s.nowMs, true).Puts
				for _, p := range puts[:random.IntN(len(puts))] {
					s.log.put(p)
				}
			}
			s.lead()
			if _, ahead := s.meter.Ahead(s.nowMs); ahead {
				t.Fatalf("seed %d: the meter is still ahead", seed)
			}
		}
		work("steady")
		endMs := s.nowMs
		s.send(500 * dayMs)
		for app, want := range s.sent {
			for u := range numUnits {
				var got uint64
				for _, e := range s.log.find(t, Query{Series: AppSeries(app), Unit: u}) {
					got += e.Row.Counters[InboundREST]
					if e.StartMs > endMs {
						t.Errorf("seed %d: %s has usage in %s", seed, app, u.ID(e.StartMs))
					}
				}
				if got != want {
					t.Errorf("seed %d: the %ss of %s have %d messages, want %d", seed, u, app, got, want)
				}
			}
		}
		buyer := Account{"buyer", 1}
		initial, later, err := NewArchive(s.log).Shares(t.Context(), "a/sold", []Account{buyer}, 0, Planner{NowMs: s.nowMs}.Plan(Period{march.UnixMilli(), Month.End(march.UnixMilli())}))
		if before, after := initial.Counters[InboundREST], later[buyer].Counters[InboundREST]; err != nil || before+after != s.sent["sold"] ||
			before != s.log.counted(t, "t/sold", InboundREST) {
			t.Errorf("seed %d: the shares have %d and %d of %d messages: %v", seed, before, after, s.sent["sold"], err)
		}
	}
}
