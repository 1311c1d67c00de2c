package meter

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Period is a range of whole minutes in Unix milliseconds. It includes FromMs and excludes ToMs.
type Period struct{ FromMs, ToMs int64 }

func (p Period) contains(ms int64) bool { return ms >= p.FromMs && ms < p.ToMs }

// periodForms are the accepted ways to write the bounds of a period, besides those of ParseTime.
var periodForms = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", "2006-01-02 15:04:05", "2006-01-02 15:04"}

// ParsePeriod reads a month, or a start and an end. Without any of them, the period is the month of nowMs. A bound that names an
// interval, such as a day, includes all of it. A bound that names an instant is rounded down to the minute, and such an end is excluded.
// Bounds without an offset are in the given zone.
func ParsePeriod(month, start, end string, zone *time.Location, nowMs int64) (p Period, bad *BadParam) {
	month, start, end = strings.TrimSpace(month), strings.TrimSpace(start), strings.TrimSpace(end)
	switch {
	case month != "" && start+end != "":
		return p, &BadParam{"month", "cannot be combined with start or end; give either a month or a period"}
	case month != "":
		t, err := time.Parse(unitForms[Month], month)
		if err != nil {
			return p, &BadParam{"month", fmt.Sprintf("%.40q is not a month; write it like 2026-01", month)}
		}
		return Month.inZone(t.UnixMilli(), zone), nil
	case start == "" && end != "":
		return p, &BadParam{"start", "is required with end"}
	}
	_, offset := time.UnixMilli(nowMs).In(zone).Zone()
	p = Month.inZone(Month.Start(nowMs+int64(offset)*1000), zone)
	if start != "" {
		if p.FromMs, _, bad = parseBound("start", start, zone); bad != nil {
			return p, bad
		}
	}
	if end != "" {
		if _, p.ToMs, bad = parseBound("end", end, zone); bad != nil {
			return p, bad
		}
	}
	if p.FromMs >= p.ToMs {
		return p, &BadParam{"start", fmt.Sprintf("%.40q is not before the end of the period, %s", start, Minute.ID(p.ToMs))}
	}
	return p, nil
}

// inZone returns the interval that has the same date and time in a zone as the one at start has in UTC.
func (u Unit) inZone(start int64, zone *time.Location) Period {
	return Period{fromWallClock(start, zone), fromWallClock(u.End(start), zone)}
}

// Midnight returns the time at which a day begins in a zone. Like time.Date, it normalizes the month.
func Midnight(year int, month time.Month, day int, zone *time.Location) int64 {
	return fromWallClock(time.Date(year, month, day, 0, 0, 0, 0, time.UTC).UnixMilli(), zone)
}

// fromWallClock returns the minute at which the clocks of a zone show a time. If they skip that time, it is when they do so.
func fromWallClock(wallMs int64, zone *time.Location) int64 {
	wall := time.UnixMilli(wallMs).UTC()
	t := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), 0, 0, zone)
	_, offset := t.Zone()
	switch began, ends := t.ZoneBounds(); cmp.Compare(t.Unix()+int64(offset), wall.Unix()) {
	case -1:
		t = ends
	case 1:
		t = began
	}
	return Minute.Start(t.UnixMilli())
}

func parseBound(field, text string, zone *time.Location) (fromMs, toMs int64, bad *BadParam) {
	for _, form := range periodForms {
		if t, err := time.ParseInLocation(form, strings.ToUpper(text), zone); err == nil {
			return Minute.Start(t.UnixMilli()), Minute.Start(t.UnixMilli()), nil
		}
	}
	for u, form := range unitForms {
		if t, err := time.Parse(form, text); err == nil {
			p := Unit(u).inZone(t.UnixMilli(), zone)
			return p.FromMs, p.ToMs, nil
		}
	}
	ms, _, err := ParseTime(text)
	// A number of fewer digits is a year or a time in seconds. It would be read as a moment in 1970.
	if err != nil || len(text) < 12 {
		return 0, 0, &BadParam{field, fmt.Sprintf("%.40q is not a time; write it like 2026-01, 2026-01-31 or 2026-01-31T12:00Z", text)}
	}
	return Minute.Start(ms), Minute.Start(ms), nil
}

// span is a run of consecutive intervals of one unit.
type span struct {
	unit     Unit
	quarters bool // they are quarter hours, and unit is Hour
	Period
}

// spans covers the period with the fewest intervals. quarters is the time for which quarter hours are available.
func (p Period) spans(nowMs int64, quarters Period) (list []span) {
	if p.ToMs > nowMs {
		p.ToMs = Month.End(Month.Start(nowMs)) // nothing follows the present, so the coarsest running intervals are enough
	}
	for at := p.FromMs; at < p.ToMs && at <= nowMs; {
		u := Month
		for u > Minute && (u.Start(at) != at || u.End(at) > p.ToMs) {
			u--
		}
		next := span{unit: u, Period: Period{at, u.End(at)}}
		if u == Minute && at%quarterMs == 0 && at >= quarters.FromMs && at+quarterMs <= min(p.ToMs, quarters.ToMs) {
			next = span{Hour, true, Period{at, at + quarterMs}}
		}
		if n := len(list); n > 0 && list[n-1].unit == next.unit && list[n-1].quarters == next.quarters {
			list[n-1].ToMs = next.ToMs
		} else {
			list = append(list, next)
		}
		at = next.ToMs
	}
	return list
}
