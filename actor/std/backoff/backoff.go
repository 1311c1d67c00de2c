// Package backoff computes exponential delays. It has no timers, so that state machines can use it.
package backoff

import "time"

// Next returns twice the previous delay, within first and limit. A previous delay of zero gives first.
func Next[T ~int64 | ~uint64](previous, first, limit T) T {
	if previous > limit/2 {
		return limit
	}
	return min(max(2*previous, first), limit)
}

// After returns the delay after a number of consecutive failures: first after one, and twice as much after each further one, up to limit.
func After(failures int, first, limit time.Duration) time.Duration {
	doublings := max(failures, 1) - 1
	if first > limit>>doublings {
		return limit
	}
	return first << doublings
}

// Jitter spreads a delay over its upper half, so that clients that failed together do not retry together. random is in [0, 1).
func Jitter(delay time.Duration, random float64) time.Duration {
	return delay/2 + time.Duration(random*float64(delay/2))
}
