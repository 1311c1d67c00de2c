package dispatch

import "time"

// How long a target can have its rule wait at most. Then it is asked again, so that a rule recovers without anybody's help.
const (
	holdMax    = 10 * time.Minute
	tapHoldMax = time.Minute // what waits here is a channel's history, which is short
)

// hold is a circuit breaker: the target asked for a pause, by Retry-After or 410 Gone. When it is over, requests go out one at a time
// until one is accepted.
type hold struct {
	on    bool
	until time.Time
	gone  bool // since it answered 410
}

// refused takes in why a request was not accepted, and says whether the target asked for a pause.
func (h *hold) refused(now time.Time, err error, most time.Duration) bool {
	h.gone = h.gone && now.Before(h.until)
	wait := RetryAfter(err)
	if wait <= 0 {
		return false
	}
	if until := now.Add(min(wait, most)); until.After(h.until) {
		h.until = until
	}
	h.on, h.gone = true, h.gone || wait == forever
	return true
}

// accepted takes in that a request was. One that was in flight when the pause began does not end it.
func (h *hold) accepted(now time.Time) (ended bool) {
	if !h.on || now.Before(h.until) {
		return false
	}
	*h = hold{}
	return true
}

// allows says whether a request may begin while so many others are in flight.
func (h *hold) allows(now time.Time, inFlight int) bool {
	return !h.on || inFlight == 0 && !now.Before(h.until)
}

// earliest is when something that is due at a time may begin; the zero time if only after a request in flight has ended.
func (h *hold) earliest(at time.Time, inFlight int) time.Time {
	switch {
	case !h.on || at.After(h.until) && inFlight == 0:
		return at
	case inFlight > 0:
		return time.Time{}
	}
	return h.until
}
