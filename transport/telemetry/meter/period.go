package meter

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Period is a range of whole minutes in Unix milliseconds. It includes FromMs and excludes ToMs.
type Period struct{ FromMs, ToMs int64 }

// periodForms are the accepted ways to write the bounds of a period, besides those of ParseTime.
var periodForms = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04:05", "2006-01-02 15:04"}

// ParsePeriod reads a month, or a start and an end. Without any of them, the period is the month of nowMs. A bound that names an
// interval, such as a day, includes all of it. A bound that names an instant is rounded down to the minute, and such an end is excluded.
func ParsePeriod(month, start, end string, nowMs int64) (p Period, bad *BadParam) {
	month, start, end = strings.TrimSpace(month), strings.TrimSpace(start), strings.TrimSpace(end)
	switch {
	case month != "" && start+end != "":
		return p, &BadParam{"month", "cannot be combined with start or end; give either a month or a period"}
	case month != "":
		t, err := time.Parse(unitForms[Month], month)
		if err != nil {
			return p, &BadParam{"month", fmt.Sprintf("%.40q is not a month; write it like 2026-01", month)}
		}
		return Period{t.UnixMilli(), Month.End(t.UnixMilli())}, nil
	case start == "" && end != "":
		return p, &BadParam{"start", "is required with end"}
	}
	p = Period{Month.Start(nowMs), Month.End(Month.Start(nowMs))}
	if start != "" {
		if p.FromMs, _, bad = parseBound("start", start); bad != nil {
			return p, bad
		}
	}
	if end != "" {
		if _, p.ToMs, bad = parseBound("end", end); bad != nil {
			return p, bad
		}
	}
	if p.FromMs >= p.ToMs {
		return p, &BadParam{"start", fmt.Sprintf("%.40q is not before the end of the period, %s", start, Minute.ID(p.ToMs))}
	}
	return p, nil
}

func parseBound(field, text string) (fromMs, toMs int64, bad *BadParam) {
	for _, form := range periodForms {
		if t, err := time.Parse(form, strings.ToUpper(text)); err == nil {
			return Minute.Start(t.UnixMilli()), Minute.Start(t.UnixMilli()), nil
		}
	}
	first, last, err := ParseTime(text)
	// A number of fewer digits is a year or a time in seconds. It would be read as a moment in 1970.
	if err != nil || first == last && len(text) < 12 {
		return 0, 0, &BadParam{field, fmt.Sprintf("%.40q is not a time; write it like 2026-01, 2026-01-31 or 2026-01-31T12:00Z", text)}
	}
	if first != last {
		last++
	}
	return Minute.Start(first), Minute.Start(last), nil
}

// span is a run of consecutive intervals of one unit.
type span struct {
	unit Unit
	Period
}

// spans covers the period with the fewest intervals.
func (p Period) spans(nowMs int64) (list []span) {
	if p.ToMs > nowMs {
		p.ToMs = Month.End(Month.Start(nowMs)) // nothing follows the present, so the coarsest running intervals are enough
	}
	for at := p.FromMs; at < p.ToMs && at <= nowMs; {
		u := Month
		for u > Minute && (u.Start(at) != at || u.End(at) > p.ToMs) {
			u--
		}
		if n := len(list); n > 0 && list[n-1].unit == u {
			list[n-1].ToMs = u.End(at)
		} else {
			list = append(list, span{u, Period{at, u.End(at)}})
		}
		at = u.End(at)
	}
	return list
}

// Check returns an error if the period needs intervals that have expired, so that its totals would be too low.
func (p Period) Check(retention Retention, nowMs int64) *BadParam {
	for _, s := range p.spans(nowMs) {
		if s.unit == Month || s.FromMs+retention[s.unit].Milliseconds() > nowMs {
			continue
		}
		field := "end"
		if s.FromMs == p.FromMs && (s.unit+1).Start(s.FromMs) != s.FromMs {
			field = "start"
		}
		return &BadParam{field, fmt.Sprintf("needs usage by %s from %s, which is kept for only %.3g days (meter.%[1]ss); use a whole %[4]s in UTC",
			s.unit, s.unit.ID(s.FromMs), retention[s.unit].Hours()/24, s.unit+1)}
	}
	return nil
}

// Sums returns the usage of each series in a period.
func (a *Archive) Sums(series []string, p Period, nowMs int64) (map[string]*Row, error) {
	totals, cache := make(map[string]*Row, len(series)), blockCache{}
	for _, name := range series {
		totals[name] = new(Row)
	}
	for _, s := range p.spans(nowMs) {
		// One window at a time, so that its blocks fit into the cache.
		for from := s.FromMs; from < s.ToMs; {
			to := min(s.ToMs, from-from%windowMs[s.unit]+windowMs[s.unit])
			for _, name := range series {
				entries, _, err := a.find(Query{Series: name, Unit: s.unit, FromMs: from, ToMs: to - 1, Forwards: true, Limit: math.MaxInt}, cache)
				if err != nil {
					return nil, err
				}
				for i := range entries {
					if err := a.locatePeaks(&entries[i], cache); err != nil {
						return nil, err
					}
					totals[name].Merge(&entries[i].Row)
				}
			}
			from = to
		}
	}
	return totals, nil
}

// locatePeaks fills in the times of peaks that a released version measured. Each is the start of the finest interval that is still
// kept and has the peak.
func (a *Archive) locatePeaks(e *Entry, cache blockCache) error {
	for _, of := range [...]func(*Row) (peak int64, at *int64){
		func(r *Row) (int64, *int64) { return r.Channels.Peak, &r.ChannelsPeakAt },
		func(r *Row) (int64, *int64) { return r.Connections.Peak, &r.ConnectionsPeakAt },
	} {
		peak, at := of(&e.Row)
		if peak == 0 || *at != 0 {
			continue
		}
		unit, start := e.Unit, e.StartMs
		for ; unit > Minute; unit-- {
			q := Query{Series: e.Series, Unit: unit - 1, FromMs: start, ToMs: unit.End(start) - 1, Forwards: true, Limit: math.MaxInt}
			finer, _, err := a.find(q, cache)
			if err != nil {
				return err
			}
			i := slices.IndexFunc(finer, func(f Entry) bool { n, _ := of(&f.Row); return n == peak })
			if i < 0 {
				break
			}
			start = finer[i].StartMs
		}
		*at = start / 1000
	}
	return nil
}
