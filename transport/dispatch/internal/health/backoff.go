package health

import (
	"time"

	"innkeeper/actor/std/backoff"
)

// The delay before a retry starts at RetryMin and doubles up to RetryMax.
const (
	RetryMin = 100 * time.Millisecond
	RetryMax = 20 * time.Second
)

// Delay returns the delay after a number of consecutive failures. jitter is in [0, 1].
func Delay(failures int, jitter float64) time.Duration {
	return backoff.Jitter(backoff.After(failures, RetryMin, RetryMax), jitter)
}

// Backoff schedules the attempts of one operation. The zero value allows an attempt now.
type Backoff struct {
	Failures int       // consecutive
	Until    time.Time // no attempt before
}

// Fail records a failed attempt.
func (b *Backoff) Fail(now time.Time, jitter float64) {
	b.Failures++
	b.Until = now.Add(Delay(b.Failures, jitter))
}

// Expedite allows the next attempt now. If it fails, the delay continues to grow.
func (b *Backoff) Expedite(now time.Time) {
	if b.Until.After(now) {
		b.Until = now
	}
}

// DefaultLeaseTTL is how long a node may act without contact with the cluster.
const DefaultLeaseTTL = 4 * time.Second

// TakeoverDelay returns how long a node waits at least before it repeats a request that its predecessor may have had in flight.
//
// A target keeps working on an abandoned request. If it recognized the repeated request and accepted it immediately, the channel's next event
// could overtake the first. A timeout below the lease expects the target to finish before a crashed node is replaced. If the target has
// been slower than that, the predecessor has recorded a longer wait; see runner.Predecessor.
func TakeoverDelay(timeout, leaseTTL time.Duration) time.Duration {
	if timeout < leaseTTL {
		return 0
	}
	return timeout
}
