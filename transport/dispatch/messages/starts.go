package messages

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"innkeeper/channel/serial"
	"innkeeper/transport/dispatch"
)

// StartsKey returns the key of the row of CountTable in which package rules records the starts of an app's rules.
func StartsKey(app string) string { return app + "/starts" }

// ruleStart is the time of the oldest publish that a rule may deliver. All versions of a rule share it.
type ruleStart struct {
	known chan struct{} // closed when ms is set
	ms    atomic.Int64

	serialMs atomic.Int64 // see dispatch.Start.SerialMs
	foreign  atomic.Pointer[foreignTimes]
}

func newRuleStart() *ruleStart { return &ruleStart{known: make(chan struct{})} }

// learn sets the start if the rule has it. A known start is only lowered, by a correction. now is cluster time. It reports whether
// the rule may have foreign publishes to pass. app.mu is held.
func (s *ruleStart) learn(r *dispatch.Rule, now time.Time, peaks *timePeaks) (hasForeign bool) {
	nowMs := now.UnixMilli()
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
		if ms := s.ms.Load(); r.Start.Added && !r.Start.Corrected && ms <= nowMs && !serial.IsAhead(nowMs, ms) {
			hasForeign = s.excludeBefore(math.MaxInt64, nowMs, peaks)
		}
		close(s.known)
	case r.Start.Corrected:
		if was := s.ms.Load(); r.Start.Ms < was {
			hasForeign = s.excludeBefore(was, nowMs, peaks) || s.foreign.Load() != nil // a read may have noticed it first
		}
		s.ms.Store(min(s.ms.Load(), r.Start.Ms))
	}
	return hasForeign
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
