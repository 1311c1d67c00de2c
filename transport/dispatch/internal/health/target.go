// Package health decides what follows from a target's responses, in the same way for every source of events. It performs no I/O and reads
// no clock.
//
//   - [Target] takes the result of each request, and updates the [Backoff], the [Pause] and the [BatchLimit].
//   - [Target.Blame] tells a failing target from a channel whose events it rejects.
//   - [Prober] chooses the channel that tests whether the target accepts anything.
//   - [Reporter] decides which failures and recoveries are reported.
package health

import (
	"time"

	"innkeeper/transport/dispatch/target"
)

// maxBatchBytes bounds the body of a batched request, unless one item exceeds it. Many servers accept at most a mebibyte.
const maxBatchBytes = 1_000_000

// Target is what one rule knows about its target.
type Target struct {
	Pause  Pause
	Prober Prober
	Events BatchLimit
	Bytes  BatchLimit // applies to requests whose size is known in advance

	timeout  time.Duration
	maxPause time.Duration

	acceptedAt time.Time // of the last accepted request
	accepts    uint64    // requests that the target has accepted
	suspect    *Suspect  // the first unconfirmed one that has failed since the last of them
	widespread bool      // another one has failed too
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

// Accepted records a successful request, and reports whether it ends a pause.
func (t *Target) Accepted(now time.Time, r Request) (resumed bool) {
	t.accepts++
	t.acceptedAt = now
	t.suspect, t.widespread, t.Prober = nil, false, Prober{}
	if r.Full {
		// Twice the events must fit into the timeout. A request from before the last increase does not show that.
		t.Events.grow(3*r.Took < t.timeout && 2*r.Events > t.Events.Current)
		t.Bytes.grow(false)
	}
	return t.Pause.accepted(now)
}

// Failed records a failed request, and schedules its next attempt in b. It reports whether that attempt must be smaller. A batch can
// shrink only a few times, so those attempts follow quickly.
func (t *Target) Failed(now time.Time, b *Backoff, r Request, err error, jitter float64) (shrunk bool) {
	b.Fail(now, jitter)
	t.Prober.failed(now, err)
	shrunk = r.Divisible && (TooLarge(err) || TimedOut(err))
	if shrunk {
		b.Until = now.Add(Delay(1, jitter))
		if r.Bytes > 0 && TooLarge(err) {
			t.Bytes.shrink(r.Bytes, false)
		} else {
			t.Events.shrink(r.Events, TimedOut(err))
		}
	}
	if t.Pause.failed(now, err, t.maxPause) {
		b.Until = t.Pause.Until
	}
	return shrunk
}

// TooLarge reports whether a target has rejected the size of a request.
func TooLarge(err error) bool { return target.ClassOf(err) == target.TooLarge }

// TimedOut reports whether a target has not responded in time.
func TimedOut(err error) bool { return target.Classify(err).Stage == target.Timeout }
