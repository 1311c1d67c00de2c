// Package policy holds what both delivery engines decide in the same way: when to retry, when to pause, and how large a batch may be.
package policy

import (
	"context"
	"time"

	"innkeeper/cluster/backoff"
	"innkeeper/transport/dispatch/target"
)

// The delay before a retry starts at RetryMin and doubles up to RetryMax.
const (
	RetryMin = 100 * time.Millisecond
	RetryMax = 20 * time.Second
)

// DefaultLeaseTTL is how long a node may act without contact with the cluster.
const DefaultLeaseTTL = 4 * time.Second

// Backoff returns the delay after a number of consecutive failures. jitter is in [0, 1).
func Backoff(failures int, jitter float64) time.Duration {
	return backoff.Jitter(backoff.After(failures, RetryMin, RetryMax), jitter)
}

// NeedsChange reports whether only a change of the rule or its target can fix an error.
func NeedsChange(err error) bool {
	e := target.Classify(err)
	return e.Class == target.Setup || e.Class == target.TooLarge && e.Record != nil
}

// TooLarge reports whether a smaller request may be accepted.
func TooLarge(err error) bool { return target.ClassOf(err) == target.TooLarge }

// IsRejection reports whether the events in a request may have caused its failure.
func IsRejection(err error) bool {
	e := target.Classify(err)
	return e.RetryAfter == 0 && (e.Class == target.Refused || e.Class == target.TooLarge)
}

// MayBeContent reports whether an error leaves open that the events caused it, although the target does not say so. For example, a
// server may close the connection, time out or report a temporary error whenever it reads a certain event.
func MayBeContent(err error) bool {
	e := target.Classify(err)
	return e.RetryAfter == 0 && e.Class == target.Retry && e.Stage != "" && e.Stage != target.Connect
}

// Sleep waits, and returns false if ctx ends first.
func Sleep(ctx context.Context, wait time.Duration) bool {
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
