// Package cycle divides time into the billing cycles of an account. However its settings change, cycles neither overlap nor leave holes, and
// a cycle that has begun keeps its bounds.
package cycle

import (
	"slices"
	"time"

	"innkeeper/transport/billing/meter"
)

// LastDay is the highest billing day. A month that lacks a billing day uses its last day.
const LastDay = 31

// shortestMs is the least length of the first cycle after a change. Without it, moving to a zone further west would add a bill for a few hours.
const shortestMs = 48 * 60 * 60 * 1000

// Rule makes cycles end at the midnight with which a day of the month begins in a time zone.
type Rule struct {
	FromMs int64  `json:"from_ms,omitempty"` // the end of the previous rule's last cycle
	Zone   string `json:"zone"`
	Day    int    `json:"day"`
}

// calendarMonths applies until an account has a rule.
var calendarMonths = Rule{Zone: "UTC", Day: 1}

// around returns the rule's last boundary up to a time, and its first one after that time.
func (r Rule) around(ms int64) meter.Period {
	zone := r.location()
	year, month, _ := time.UnixMilli(ms).In(zone).Date()
	boundary := func(m time.Month) int64 {
		days := time.Date(year, m+1, 0, 0, 0, 0, 0, time.UTC).Day()
		return meter.Midnight(year, m, min(r.Day, days), zone)
	}
	for boundary(month) <= ms {
		month++
	}
	for boundary(month-1) > ms { // a clock that is set back shows midnight twice
		month--
	}
	return meter.Period{FromMs: boundary(month - 1), ToMs: boundary(month)}
}

// Schedule has the rules of an account, oldest first. The zero value means calendar months in UTC.
type Schedule []Rule

// Cycle is the period of one bill.
type Cycle struct {
	meter.Period
	Zone string
	// Month is that of the billing day on which the cycle began, such as 2026-01.
	Month string
}

// Since returns the cycle of an account that signed up at a time. A first cycle begins in that minute. Its month is the later one of the local
// month and that in UTC, so a month that has ended in UTC gains no cycle.
func (c Cycle) Since(signUpMs int64) Cycle {
	if signUpMs <= c.FromMs || signUpMs >= c.ToMs {
		return c
	}
	local := time.UnixMilli(signUpMs).In(Rule{Zone: c.Zone}.location())
	c.FromMs, c.Month = meter.Minute.Start(signUpMs), max(local.Format("2006-01"), meter.Month.ID(signUpMs))
	return c
}

func (s Schedule) ruleAt(ms int64) Rule {
	for _, r := range slices.Backward(s) {
		if r.FromMs <= ms {
			return r
		}
	}
	return calendarMonths
}

// Latest returns the account's settings, which may not apply yet.
func (s Schedule) Latest() Rule {
	if len(s) == 0 {
		return calendarMonths
	}
	return s[len(s)-1]
}

// At returns the cycle that contains a time.
func (s Schedule) At(ms int64) Cycle {
	r := s.ruleAt(ms)
	p := r.around(max(ms, r.FromMs+shortestMs))
	if p.FromMs <= r.FromMs+shortestMs {
		p.FromMs = r.FromMs
	}
	return Cycle{p, r.Zone, time.UnixMilli(p.FromMs).In(s.ruleAt(p.FromMs - 1).location()).Format("2006-01")}
}

// Change returns the schedule with settings that apply from the end of the current cycle. They replace a change that does not apply yet.
func (s Schedule) Change(zone string, day int, nowMs int64) Schedule {
	next := slices.DeleteFunc(slices.Clone(s), func(r Rule) bool { return r.FromMs > nowMs })
	if current := next.Latest(); current.Zone == zone && current.Day == day {
		return next
	}
	return append(next, Rule{next.At(nowMs).ToMs, zone, day})
}
