package usage

import (
	"testing"

	"innkeeper/transport/billing/meter"
)

func TestRangeCountsIdleTimeButNoOutages(t *testing.T) {
	const minute = 60_000
	minutes := func(from, to int64) meter.Period { return meter.Period{FromMs: from * minute, ToMs: to * minute} }
	for _, c := range []struct {
		name       string
		gaps       []meter.Period
		measuredMs int64 // with a constant 6
		want       Range
	}{
		{"all measured", nil, 60 * minute, Range{6, 6}},
		{"a short restart", nil, 58*minute + 1, Range{6, 6}},
		{"the shortest idle time", nil, 58 * minute, Range{0, 5.8}},
		{"an outage", []meter.Period{minutes(80, 110)}, 30 * minute, Range{6, 6}},
		{"an outage that began before its gap", []meter.Period{minutes(80, 110)}, 27*minute + 1, Range{6, 6}},
		{"an outage and the shortest idle time", []meter.Period{minutes(80, 110)}, 27 * minute, Range{0, 5.4}},
		{"overlapping gaps", []meter.Period{minutes(80, 110), minutes(70, 90)}, 10 * minute, Range{0, 3}},
		{"gaps beyond the period", []meter.Period{minutes(0, 10), minutes(50, 90)}, 15 * minute, Range{0, 3}},
		{"nothing observed", []meter.Period{minutes(0, 200)}, 0, Range{}},
	} {
		var g meter.Gauge
		if c.measuredMs > 0 {
			g = meter.Gauge{Min: 6, Peak: 6, Area: 6 * c.measuredMs}
		}
		if got := *observe(minutes(60, 120), c.gaps).rangeOf(g, c.measuredMs); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}
