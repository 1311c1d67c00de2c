package meter

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Expiry knows which intervals are no longer stored.
type Expiry interface {
	// Expired returns the part of a period whose intervals of a unit may have expired, and for how long they were kept.
	Expired(u Unit, p Period, nowMs int64) (lost Period, kept time.Duration)
}

// Expired implements Expiry for a retention that has never changed.
func (r Retention) Expired(u Unit, p Period, nowMs int64) (Period, time.Duration) {
	return p.Intersect(Period{math.MinInt64, nowMs - r[u].Milliseconds() + 1}), r[u]
}

// Empty reports whether the period contains no time.
func (p Period) Empty() bool { return p.FromMs >= p.ToMs }

// Intersect returns the time that is in both periods. It may be empty.
func (p Period) Intersect(o Period) Period {
	return Period{max(p.FromMs, o.FromMs), min(p.ToMs, o.ToMs)}
}

// Expired returns the parts of the period that are missing from its totals.
func (p Period) Expired(expiry Expiry, w Watermark, nowMs int64) (parts []Period) {
	for _, s := range p.spans(nowMs, w.Quarters()) {
		// A running interval is part of the meter's state, which does not expire.
		lost, _ := expiry.Expired(s.unit, Period{s.FromMs, min(s.ToMs, s.unit.Start(nowMs))}, nowMs)
		if !lost.Empty() {
			parts = append(parts, s.Intersect(Period{lost.FromMs, s.unit.End(s.unit.Start(lost.ToMs - 1))}))
		}
	}
	return parts
}

// Check returns an error if the period needs intervals that have expired, and coarser bounds would avoid that.
func (p Period) Check(expiry Expiry, w Watermark, nowMs int64) *BadParam {
	for _, s := range p.spans(nowMs, w.Quarters()) {
		lost, kept := expiry.Expired(s.unit, s.Period, nowMs)
		if s.unit == Month || lost.Empty() {
			continue
		}
		field, remedy := "end", fmt.Sprintf("use a whole %s in UTC", s.unit+1)
		if s.FromMs == p.FromMs && (s.unit+1).Start(s.FromMs) != s.FromMs {
			field = "start"
		}
		if s.unit == Minute && w.Exact(s.Period) {
			remedy = "use a multiple of 15 minutes"
		}
		reason := "has expired"
		if kept > 0 {
			reason = fmt.Sprintf("is kept for only %.3g days", kept.Hours()/24)
		}
		return &BadParam{field, fmt.Sprintf("needs usage by %s from %s, which %s (meter.%[1]ss); %[4]s, or an account's statement. "+
			"A longer retention applies only to new usage", s.unit, s.unit.ID(lost.FromMs), reason, remedy)}
	}
	return nil
}

// Start returns the start of the window.
func (w *Window) Start() int64 { return w.start }

// StartsOf returns the unit of a row of TableRows, TablePacks or TableBlocks, and the time within which its intervals start. ok is false for
// a row that has no measurements.
func StartsOf(table, key string) (u Unit, starts Period, ok bool) {
	switch table {
	case TableBlocks:
		b, ok := parseBlockKey(key)
		if !ok {
			return 0, Period{}, false
		}
		return b.unit, Period{b.window, b.window + windowMs[b.unit]}, true
	case TablePacks:
		u, p, ok := parsePackKey(key)
		return u, Period{p.start, p.start + 1}, ok
	}
	group, start, term, ok := parseRowKey(key)
	if !ok || term == fixtureTerm || IsDocument(key) {
		return 0, Period{}, false
	}
	u = Unit(slices.Index(unitLetters[:], group[0]))
	return u, Period{start, start + 1}, u >= 0
}

// StartsInBlock returns the starts of the oldest and the newest interval in a row of TableBlocks.
func StartsInBlock(a *Archive, row Stored) (firstMs, lastMs int64, err error) {
	firstMs = math.MaxInt64
	key, _ := parseBlockKey(row.Key)
	err = a.walkBlock(block{key, row}, func(r record) { firstMs, lastMs = min(firstMs, r.start), max(lastMs, r.start) })
	return firstMs, lastMs, err
}

// MissingUntil compares the intervals of a unit with the next coarser ones that overlap a period. If those have more usage, it returns
// the time before which the finer ones may have expired. Otherwise it returns 0.
func MissingUntil(ctx context.Context, a *Archive, u Unit, p Period) (untilMs int64, err error) {
	coarser := u + 1
	p = Period{coarser.Start(p.FromMs), coarser.End(coarser.Start(p.ToMs - 1))}
	names, err := a.SeriesOf(p)
	if err != nil {
		return 0, err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, AppSeries("")) })
	excess, firstMs := map[int64]int64{}, p.ToMs // by the start of the coarser interval
	for unit, sign := range map[Unit]int64{coarser: 1, u: -1} {
		s, err := a.scan(selection{names: names, unit: unit, starts: p})
		if err != nil {
			return 0, err
		}
		if err := s.each(ctx, func(_ int, e *Entry) {
			excess[coarser.Start(e.StartMs)] += sign * additiveTotal(&e.Row)
			if unit == u {
				firstMs = min(firstMs, e.StartMs)
			}
		}); err != nil {
			return 0, err
		}
	}
	for start, amount := range excess {
		if amount > 0 && start < firstMs {
			untilMs = max(untilMs, min(coarser.End(start), firstMs))
		}
	}
	return untilMs, nil
}

// additiveTotal adds up the figures of a row that are the sums of those of its finer intervals.
func additiveTotal(r *Row) int64 {
	total := r.Channels.Area + r.Connections.Area
	for _, n := range r.Counters {
		total += int64(n)
	}
	return total
}
