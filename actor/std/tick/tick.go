// Package tick schedules periodic checks at common instants. Waking an idle process costs more CPU than most checks do, so checks whose
// periods are multiples of each other should share their wakeups.
package tick

import "time"

// Until returns the time from now to the next multiple of period on the wall clock. It is above zero and at most period.
func Until(now time.Time, period time.Duration) time.Duration {
	return period - now.Sub(now.Truncate(period))
}

// Ticker fires at the multiples of a period. It needs no Stop, and is not safe for concurrent use.
type Ticker struct {
	period time.Duration
	due    time.Time // the multiple that the previous call of Next waited for
}

// Every returns a Ticker for a period.
func Every(period time.Duration) *Ticker { return &Ticker{period: period} }

// Next returns a channel that receives once, at the next multiple of the period. If a multiple has passed while the caller was busy, the
// channel receives immediately, so a slow check delays the next one but does not skip it. As with time.Ticker, missed ticks are merged.
// A loop with other cases must keep the channel until it has received from it.
func (t *Ticker) Next() <-chan time.Time {
	now := time.Now()
	wait := Until(now, t.period)
	if !t.due.IsZero() && now.Sub(t.due) >= t.period {
		wait -= t.period
	}
	t.due = now.Add(wait)
	return time.After(wait)
}
