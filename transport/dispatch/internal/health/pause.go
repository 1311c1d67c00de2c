package health

import (
	"time"

	"innkeeper/transport/dispatch/target"
)

// The longest pauses that a target can ask for. It is then tried again, so that a rule recovers without an operator.
const (
	MaxEventPause   = 10 * time.Minute
	MaxMessagePause = time.Minute // messages wait in their channel's history, which is short
)

// Pause is a circuit breaker that opens when a target responds with Retry-After or 410 Gone. After the pause, it allows one request at a
// time until one succeeds.
type Pause struct {
	Open  bool
	Until time.Time
	Gone  bool // the target answered 410
}

// failed begins or extends the pause if an error asks for that.
func (p *Pause) failed(now time.Time, err error, limit time.Duration) {
	p.Gone = p.Gone && now.Before(p.Until)
	if wait := target.Classify(err).RetryAfter; wait > 0 {
		p.Open, p.Gone, p.Until = true, p.Gone || wait == target.Forever, Later(p.Until, now.Add(min(wait, limit)))
	}
}

// accepted ends the pause, unless the successful request was in flight when it began.
func (p *Pause) accepted(now time.Time) {
	if !now.Before(p.Until) {
		*p = Pause{}
	}
}

// Allows reports whether a request may begin while inFlight others are running.
func (p *Pause) Allows(now time.Time, inFlight int) bool {
	return !p.Open || inFlight == 0 && !now.Before(p.Until)
}

// Earliest returns when a request that is due at a time may begin, or zero if it has to wait for one in flight.
func (p *Pause) Earliest(due time.Time, inFlight int) time.Time {
	if p.Open && inFlight > 0 {
		return time.Time{}
	}
	return Later(due, p.Until)
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Sooner returns the earlier of two deadlines. The zero time stands for no deadline.
func Sooner(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
