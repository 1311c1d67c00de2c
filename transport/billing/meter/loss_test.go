package meter

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestPlanReplacesLostIntervals(t *testing.T) {
	const hourMs, dayMs = 60 * minuteMs, 24 * 60 * minuteMs
	first := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	month := Period{first, Month.End(first)}
	lose := func(u Unit, serial uint64) string {
		return blockKey{unit: u, window: first, buckets: 1, serial: serial}.String()
	}
	for name, c := range map[string]struct {
		ageDays, missingMs int64
		lost               []string
		finest             Unit
	}{
		"unneeded days":              {200, 0, []string{lose(Day, 0)}, Month},
		"a month from days":          {200, 0, []string{lose(Month, 0)}, Day},
		"expired days":               {900, 31 * dayMs, []string{lose(Month, 0)}, Month},
		"partly expired days":        {803, 4 * dayMs, []string{lose(Month, 0)}, Day},
		"expired hours":              {200, 10 * dayMs, []string{lose(Month, 0), lose(Day, 0)}, Day},
		"hours from quarters":        {40, 0, []string{lose(Month, 0), lose(Day, 0), lose(Hour, noQuarters)}, Hour},
		"unneeded quarters":          {40, 0, []string{lose(Month, 0), lose(Day, 0), lose(Hour, onlyQuarters)}, Hour},
		"a block of both":            {40, 12 * hourMs, []string{lose(Month, 0), lose(Day, 0), lose(Hour, 0)}, Hour},
		"a month that had not ended": {20, 0, []string{lose(Month, 0)}, Month},
	} {
		nowMs := first + c.ageDays*dayMs
		losses, err := LossesOf(c.lost, nowMs)
		if err != nil {
			t.Fatal(err)
		}
		plan := Planner{losses, DefaultRetention, Watermark{FinalMs: nowMs, ExactFromMs: new(int64)}, nowMs}.Plan(month, "a/shop")
		atMs, finest := first, Month
		for _, s := range plan.spans {
			if s.FromMs != atMs {
				t.Errorf("%s: the spans are not consecutive: %v", name, plan.spans)
			}
			atMs, finest = s.ToMs, min(finest, s.unit)
		}
		if atMs != month.ToMs || finest != c.finest || !slices.Equal(plan.Missing, Union([]Period{{first, first + c.missingMs}})) {
			t.Errorf("%s: the plan is %+v", name, plan)
		}
	}
}

func TestLossAffectsExactlyTheSeriesOfItsBlock(t *testing.T) {
	var records []record
	var all []string
	for i := range 600 {
		all = append(all, AppSeries(fmt.Sprint(i)))
		records = append(records, record{[]byte(all[i]), past{value: make([]byte, 1000)}})
	}
	const nowMs = 60 * minuteMs
	for _, put := range encodeBlocks(blockKey{unit: Minute}, records, func() uint64 { return 1 }) {
		var want, got []string
		if err := new(Archive).walkBlock(block{row: Stored{Value: put.Value}}, func(r record) { want = append(want, string(r.series)) }); err != nil {
			t.Fatal(err)
		}
		losses, _ := LossesOf([]string{put.Key}, nowMs)
		for _, g := range (Planner{Losses: losses, NowMs: nowMs}).Groups(Period{0, minuteMs}, all) {
			if len(g.Missing) > 0 {
				got = append(got, g.Series...)
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) || len(got) == len(all) {
			t.Errorf("block %s has %d series, and its loss affects %d", put.Key, len(want), len(got))
		}
	}
}
