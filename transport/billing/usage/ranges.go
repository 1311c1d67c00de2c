package usage

import (
	"slices"
	"time"

	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
)

// Range is the minimum and the time-weighted mean of a gauge.
type Range struct {
	Min  int64   `json:"min"`
	Mean float64 `json:"mean"`
}

// The time without samples that is not idle, although no gap describes it.
const (
	// unrecordedMs covers the delay of the latest samples, or a restart that is too short to be recorded as a gap.
	unrecordedMs = int64(2 * time.Minute / time.Millisecond)
	// gapDelayMs covers the time from the last sample before an outage until its gap, which begins with the next whole minute.
	gapDelayMs = int64(time.Minute / time.Millisecond)
)

// findOutages notes when no leader took samples.
func (b *builder) findOutages() {
	for _, g := range b.coverage().Gaps(b.period, b.watermark, b.nowMs) {
		if g.Kind.Unsampled() {
			b.outages = append(b.outages, meter.Period{FromMs: g.FromMs, ToMs: g.ToMs})
		}
	}
}

// addRanges describes the part of the period in which an account has existed so far.
func (b *builder) addRanges(row *Row, series string, life attribution.Life) {
	elapsed := meter.Period{FromMs: b.period.FromMs, ToMs: min(b.period.ToMs, b.nowMs)}
	if len(life) > 0 {
		elapsed.FromMs = max(elapsed.FromMs, life[0].AtMs)
	}
	observed, sum := observe(elapsed, slices.Concat(b.outages, b.missing[series])), b.sums[series]
	row.Channels.Range = observed.rangeOf(sum.Channels, sum.Ms)
	row.Connections.Range = observed.rangeOf(sum.Connections, sum.Ms)
	for i, region := range row.Regions {
		sum := b.sums[meter.RegionSeries(region.Region, series)]
		row.Regions[i].Connections.Range = observed.rangeOf(sum.Connections, sum.Ms)
	}
}

// observation is the part of a period about which anything is known.
type observation struct {
	ms          int64
	toleranceMs int64 // less time than this can lack samples without having been idle
}

func observe(elapsed meter.Period, gaps []meter.Period) observation {
	o := observation{ms: elapsed.ToMs - elapsed.FromMs, toleranceMs: unrecordedMs}
	for _, gap := range meter.Union(gaps) {
		if part := elapsed.Intersect(gap); !part.Empty() {
			o.ms -= part.ToMs - part.FromMs
			o.toleranceMs += gapDelayMs
		}
	}
	return o
}

// rangeOf counts the observed time without samples as zero, because idle intervals are not stored.
func (o observation) rangeOf(g meter.Gauge, measuredMs int64) *Range {
	if o.ms-measuredMs >= o.toleranceMs {
		g.Min, measuredMs = 0, o.ms
	}
	mean := float64(g.Area) / float64(max(measuredMs, 1))
	// An account's area is the sum of its apps' areas, which can differ slightly from that of its own samples.
	return &Range{g.Min, min(max(mean, float64(g.Min)), float64(g.Peak))}
}
