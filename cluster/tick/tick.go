// Package tick schedules periodic checks at common instants. Waking an idle process costs more CPU than most checks do, so checks whose
// periods are multiples of each other should share their wakeups.
package tick

import "time"

// Until returns the time from now to the next multiple of period on the wall clock. It is above zero and at most period.
func Until(now time.Time, period time.Duration) time.Duration {
	return period - now.Sub(now.Truncate(period))
}

// After returns a channel that receives once, at the next multiple of period.
func After(period time.Duration) <-chan time.Time { return time.After(Until(time.Now(), period)) }
