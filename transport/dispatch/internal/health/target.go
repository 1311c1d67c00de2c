// Package health decides what follows from a target's responses, in the same way for every source of events. It performs no I/O and reads
// no clock.
//
//   - [Target] takes the result of each request, and updates the [Pause] and the [BatchLimit].
//   - [Rejects] and the functions beside it classify errors.
//   - [Reporter] decides which failures and recoveries are reported.
package health

import "time"

// maxBatchBytes bounds the body of a batched request, unless one item exceeds it. Many servers accept at most a mebibyte.
const maxBatchBytes = 1_000_000

// Target is what one rule knows about its target.
type Target struct {
	Pause  Pause
	Events BatchLimit
	Bytes  BatchLimit // applies to requests whose size is known in advance

	timeout  time.Duration
	maxPause time.Duration
}

// NewTarget returns the state of a target that has not failed. batch and timeout are the rule's settings.
func NewTarget(batch int, timeout, maxPause time.Duration) Target {
	return Target{Events: NewBatchLimit(batch), Bytes: NewBatchLimit(maxBatchBytes), timeout: timeout, maxPause: maxPause}
}

// Request describes a finished request.
type Request struct {
	Events    int
	Bytes     int  // 0 if unknown
	Divisible bool // it could have been sent in parts
	Full      bool // a BatchLimit has cut it
	Took      time.Duration
}

// Accepted records a successful request.
func (t *Target) Accepted(now time.Time, r Request) {
	if r.Full {
		// Twice the events must fit into the timeout. A request from before the last increase does not show that.
		t.Events.grow(3*r.Took < t.timeout && 2*r.Events > t.Events.Current)
		t.Bytes.grow(false)
	}
	t.Pause.accepted(now)
}

// Failed records a failed request. It reports whether the next attempt must be smaller.
func (t *Target) Failed(now time.Time, r Request, err error) (shrunk bool) {
	t.Pause.failed(now, err, t.maxPause)
	shrunk = r.Divisible && (TooLarge(err) || TimedOut(err))
	switch {
	case !shrunk:
	case r.Bytes > 0 && TooLarge(err):
		t.Bytes.shrink(r.Bytes, false)
	default:
		t.Events.shrink(r.Events, TimedOut(err))
	}
	return shrunk
}
