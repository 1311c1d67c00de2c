package policy

import (
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

// The longest pauses that a target can ask for. It is then tried again, so that a rule recovers without an operator.
const (
	MaxEventPause   = 10 * time.Minute
	MaxMessagePause = time.Minute // messages wait in their channel's history, which is short
)

// Breaker is a circuit breaker that opens when a target asks for a pause, with Retry-After or 410 Gone. After the pause, it allows one
// request at a time until one succeeds.
type Breaker struct {
	Open  bool
	Until time.Time
	Gone  bool // the target answered 410
}

// Refused processes the error of a request, and reports whether the target asked for a pause. The pause lasts for most at the longest.
func (b *Breaker) Refused(now time.Time, err error, most time.Duration) bool {
	b.Gone = b.Gone && now.Before(b.Until)
	wait := target.Classify(err).RetryAfter
	if wait <= 0 {
		return false
	}
	if until := now.Add(min(wait, most)); until.After(b.Until) {
		b.Until = until
	}
	b.Open, b.Gone = true, b.Gone || wait == target.Forever
	return true
}

// Accepted processes a successful request. One that was in flight when the pause began does not end it.
func (b *Breaker) Accepted(now time.Time) (ended bool) {
	if !b.Open || now.Before(b.Until) {
		return false
	}
	*b = Breaker{}
	return true
}

// Allows reports whether a request may begin while inFlight others are running.
func (b *Breaker) Allows(now time.Time, inFlight int) bool {
	return !b.Open || inFlight == 0 && !now.Before(b.Until)
}

// Earliest returns when a request that is due at a time may begin, or zero if it has to wait for one in flight.
func (b *Breaker) Earliest(at time.Time, inFlight int) time.Time {
	switch {
	case !b.Open || at.After(b.Until) && inFlight == 0:
		return at
	case inFlight > 0:
		return time.Time{}
	}
	return b.Until
}

// Report copies the pause to a status.
func (b *Breaker) Report(s *dispatch.RuleStatus) { s.Paused, s.NextTry = b.Gone, b.Until }
