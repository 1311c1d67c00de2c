package events

import (
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
)

// Status returns a copy of what is known now.
func (d *Dispatcher) Status() dispatch.Status {
	d.mu.Lock()
	out := dispatch.Status{Leading: d.term != nil, Rules: []dispatch.RuleStatus{}}
	d.mu.Unlock()
	log, now := d.config.Log, d.config.Clock.Now()
	for _, s := range d.senders() {
		if s.rule.Deliver != nil {
			continue
		}
		var r dispatch.RuleStatus
		var waits bool
		var oldestMs int64
		s.tally.With(func(current *dispatch.RuleStatus) {
			r, waits, oldestMs = *current, s.tally.waits, s.tally.oldestMs
			r.Failing = r.Failing || s.tally.backgroundFails
		})
		r.App, r.Rule, r.Format = s.rule.App, s.rule.ID, s.rule.Format
		committed, _ := log.Cursor(s.rule.Cursor())
		r.Cursor, r.Lag = log.Progress(r.App, max(r.Cursor, committed))
		_, r.Last, _ = log.Read(r.App, r.Cursor, 0)
		if waits { // the clock that decided may be ahead of ours
			r.LagSeconds = max(now.Sub(time.UnixMilli(oldestMs)), 0).Seconds()
		}
		out.Rules = append(out.Rules, r)
	}
	return out
}

// tally adds the age of the oldest undelivered event to the status of a rule. Its fields are accessed only within With.
type tally struct {
	policy.Tally
	waits    bool  // there is such an event
	oldestMs int64 // when it was decided

	backgroundFails bool // the last step of the target's background work failed
}

// background records the result of a step of the target's background work, such as a snapshot of the occupied channels.
func (t *tally) background(err error) {
	t.With(func(s *dispatch.RuleStatus) {
		if t.backgroundFails = err != nil; err != nil {
			s.Attempts++
			s.CountFailure(time.Now(), err)
		}
	})
}

// watch takes over what the pump knows. While the sink does not accept the marker of a gap nothing else is read.
func (t *tally) watch(p *pump, g *gap) {
	t.With(func(s *dispatch.RuleStatus) {
		t.oldestMs, t.waits = p.oldest()
		s.Cursor, s.Held, s.InFlight, s.InBackoff = p.prefix.cursor(), p.prefix.held(), p.inFlight(), p.waiting()
		if since := g.since.UnixMilli(); g.marker != nil && (!t.waits || since < t.oldestMs) {
			t.oldestMs, t.waits = since, true
		}
		s.InBackoff = s.InBackoff || g.failures > 0 && g.waits()
		s.ParkedEvents, s.ParkedChannels, s.ParkedFull = p.parking.size(), len(p.parking.channels), p.parking.exhausted()
		s.Failing = p.failing() || g.failures > 0
		p.hold.Report(s)
	})
}

// leave forgets what ends with a term.
func (t *tally) leave() {
	t.With(func(s *dispatch.RuleStatus) {
		s.Cursor, s.Last, s.Held, s.InFlight, s.InBackoff, t.waits = 0, 0, 0, 0, false, false
		s.ParkedEvents, s.ParkedChannels, s.ParkedFull, s.Failing, t.backgroundFails = 0, 0, false, false, false
		new(policy.Breaker).Report(s)
	})
}
