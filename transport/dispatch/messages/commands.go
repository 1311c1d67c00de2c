package messages

import (
	"time"

	"innkeeper/transport/dispatch/internal/health"
)

// ParkedChannel describes a channel whose events the target rejects. Its JSON is a subset of that of events.ParkedChannel.
type ParkedChannel struct {
	Channel string    `json:"channel"` // empty for the gap marker of an occupancy rule
	Since   time.Time `json:"since"`
	Events  int       `json:"events"` // that the last attempt has read
	Stored  int       `json:"stored"` // always 0
	Next    struct {
		ID   string `json:"id"`
		Type string `json:"type"`
	} `json:"next_event"`
	Skipping    bool      `json:"skipping"`
	NextAttempt time.Time `json:"next_attempt"`
	LastError   string    `json:"last_error,omitempty"`
}

// Parked lists the channels of this node that a rule's target has rejected when they were sent alone.
func (e *Engine) Parked(app, id string) (list []ParkedChannel) {
	e.eachParked(app, id, nil, func(r *rule, name string, s *suspect) {
		next := health.Later(time.Now(), health.Later(r.queue.entries[name].notBefore, r.queue.backoff.Until))
		p := ParkedChannel{Channel: name, Since: s.since.UTC(), Events: s.backlog.events, Skipping: s.skip, NextAttempt: next.UTC(), LastError: s.lastError}
		p.Next.ID, p.Next.Type = s.backlog.firstID, s.backlog.firstType
		list = append(list, p)
	})
	return list
}

// RetryParked retries one of those channels now, and reports whether this node has it.
func (e *Engine) RetryParked(app, id, name string) (found bool) {
	e.eachParked(app, id, &name, func(r *rule, _ string, _ *suspect) {
		r.queue.expedite(time.Now(), name)
		r.Wake()
		found = true
	})
	return found
}

// Skip gives up the events of one of those channels, or of all if name is nil. It returns the sum of their ParkedChannel.Events.
func (e *Engine) Skip(app, id string, name *string) (events int) {
	var skipping *rule
	e.eachParked(app, id, name, func(r *rule, name string, s *suspect) {
		if !s.skip {
			r.CountSkipped(uint64(s.backlog.events))
		}
		s.skip, s.skipTo, skipping = true, r.queue.entries[name].latest, r
		events += s.backlog.events
		r.queue.expedite(time.Now(), name)
	})
	if skipping != nil {
		skipping.Warn("parked events skipped by an operator", "events", events)
		skipping.Wake()
	}
	return events
}

func (e *Engine) eachParked(id, ruleID string, only *string, f func(r *rule, name string, s *suspect)) {
	e.withApp(id, func(a *app) {
		r := a.rule(ruleID)
		if r == nil {
			return
		}
		for name, s := range r.queue.suspects {
			if !s.since.IsZero() && (only == nil || name == *only) {
				f(r, name, s)
			}
		}
	})
}
