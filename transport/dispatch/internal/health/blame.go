package health

import (
	"time"

	"innkeeper/transport/dispatch/target"
)

// Blame says how likely it is that the events of a failed request caused the failure.
type Blame uint8

// The degrees of blame, in ascending order.
const (
	// Unrelated means that no event can cause the error. Examples are a refused connection, throttling and a pause.
	Unrelated Blame = iota
	// Possible means that the target reports a temporary error, times out or hangs up, which a certain event might provoke.
	Possible
	// Suspected means that the target rejects the events, but has accepted nothing else since it began to.
	Suspected
	// Confirmed means that it rejects them again after it has accepted other events.
	Confirmed
)

// outlierLimit is how often a Suspect fails while other requests succeed before its temporary errors count as rejections. No list of a
// system's errors is complete, so otherwise one event with an unforeseen error could block a whole rule.
const outlierLimit = 3

// throttledLimit is how long a target must accept others while it throttles every attempt of a Suspect, before that counts as a temporary
// error. The limit then belongs to one channel, such as its own full queue, and must not block the rule.
const throttledLimit = 5 * time.Minute

// Suspect is the record of a batch or a channel that keeps failing. Reset it when its events are accepted.
type Suspect struct {
	Failures   int
	Rejections int // failures that were at least Suspected

	firstRejected uint64    // Target.accepts at the first rejection
	lastFailed    uint64    // Target.accepts at the last failure
	outliers      int       // failures with a temporary error that followed another request's success
	passedAt      time.Time // when another request first succeeded between two throttled attempts
}

// RestoredSuspect returns the record of a channel that an earlier leader has confirmed, for an unknown error.
func RestoredSuspect() Suspect { return Suspect{Rejections: 1, outliers: outlierLimit} }

// Blame records a failure of s, and judges it.
func (t *Target) Blame(s *Suspect, err error) Blame {
	blame := classify(err)
	if Throttles(err) && t.AcceptsOthers(s) {
		s.passedAt = Sooner(s.passedAt, t.acceptedAt)
	}
	if Throttles(err) && !s.passedAt.IsZero() && t.acceptedAt.Sub(s.passedAt) >= throttledLimit {
		blame = Possible
	}
	if blame == Possible && t.AcceptsOthers(s) {
		s.outliers++
	}
	s.Failures++
	s.lastFailed = t.accepts
	if blame == Suspected || blame == Possible && s.outliers >= outlierLimit {
		if s.Rejections == 0 {
			s.firstRejected = t.accepts
		}
		s.Rejections++
		if t.AcceptedSince(s) > 0 {
			return Confirmed
		}
		blame = Suspected
	}
	if t.suspect == nil {
		t.suspect = s
	}
	t.widespread = t.widespread || t.suspect != s
	return blame
}

// Throttles reports whether an error is a rate limit or a full queue that does not pause the rule.
func Throttles(err error) bool {
	e := target.Classify(err)
	return e.Throttled && e.RetryAfter == 0
}

// Rejects reports whether an error shows that the target does not want the events of a request.
func Rejects(err error) bool { return classify(err) == Suspected }

// MayReject reports whether the events of a request can have caused an error. Only the success of other requests shows that they have.
func MayReject(err error) bool { return classify(err) != Unrelated || Throttles(err) }

// AcceptsOthers reports whether the target has accepted a request since the last failure of s.
func (t *Target) AcceptsOthers(s *Suspect) bool { return s.Failures > 0 && t.accepts > s.lastFailed }

func classify(err error) Blame {
	switch e := target.Classify(err); {
	case e.RetryAfter > 0, e.Throttled:
	case e.Class == target.Refused, e.Class == target.TooLarge:
		return Suspected
	case e.Class == target.Retry && e.Stage != "" && e.Stage != target.Connect:
		return Possible
	}
	return Unrelated
}

// AcceptedSince returns how many requests the target has accepted since it first rejected s.
func (t *Target) AcceptedSince(s *Suspect) uint64 { return t.accepts - s.firstRejected }

// DiscardEvidence makes the confirmation of s depend on a request that has not been accepted yet.
func (t *Target) DiscardEvidence(s *Suspect) { s.firstRejected = t.accepts }

// Widespread reports whether several unconfirmed suspects have failed since the last success. The target is then the likely cause.
func (t *Target) Widespread() bool { return t.widespread }
