package messages

import (
	"context"
	"sync/atomic"
	"time"

	"innkeeper/transport/dispatch"
)

// StartsKey returns the key of the row of CountTable in which package rules records the starts of an app's rules.
func StartsKey(app string) string { return app + "/starts" }

// ruleStart is the time of the oldest publish that a rule may deliver. All versions of a rule share it.
type ruleStart struct {
	known chan struct{} // closed when ms is set
	ms    atomic.Int64

	serialMs atomic.Int64 // see dispatch.Start.SerialMs
}

func newRuleStart() *ruleStart { return &ruleStart{known: make(chan struct{})} }

// learn sets the start if the rule has it. A known start is only lowered, by a correction. now is cluster time. app.mu is held.
func (s *ruleStart) learn(r *dispatch.Rule, now time.Time) {
	if r.Start.SerialMs != 0 {
		s.serialMs.Store(r.Start.SerialMs) // before the start is known
	}
	switch {
	case r.Start.Pending:
	case !s.isKnown():
		s.ms.Store(r.Start.Ms)
		if r.Since != 0 && !r.Start.Corrected {
			s.ms.Store(SinceOf(r, now))
		}
		close(s.known)
	case r.Start.Corrected:
		s.ms.Store(min(s.ms.Load(), r.Start.Ms))
	}
}

func (s *ruleStart) isKnown() bool {
	select {
	case <-s.known:
		return true
	default:
		return false
	}
}

func (s *ruleStart) await(ctx context.Context) (ms int64, err error) {
	if !s.isKnown() {
		select {
		case <-s.known:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
	return s.ms.Load(), nil
}
