package messages

import "time"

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
	e.eachParked(app, id, nil, func(r *rule, c *entry) {
		s, next := c.rejection, r.queue.scheduler.NextAttempt(time.Now(), &c.Channel)
		p := ParkedChannel{Channel: c.Name, Since: s.since.UTC(), Events: s.backlog.events, Skipping: s.skip, NextAttempt: next.UTC(), LastError: s.lastError}
		p.Next.ID, p.Next.Type = s.backlog.firstID, s.backlog.firstType
		list = append(list, p)
	})
	return list
}

// RetryParked retries one of those channels now, and reports whether this node has it.
func (e *Engine) RetryParked(app, id, name string) (found bool) {
	e.eachParked(app, id, &name, func(r *rule, c *entry) {
		r.queue.scheduler.Expedite(time.Now(), &c.Channel)
		r.Wake()
		found = true
	})
	return found
}

// Skip gives up the events of one of those channels, or of all if name is nil. It returns the sum of their ParkedChannel.Events.
func (e *Engine) Skip(app, id string, name *string) (events int) {
	var skipping *rule
	e.eachParked(app, id, name, func(r *rule, c *entry) {
		s := c.rejection
		if !s.skip {
			r.CountSkipped(uint64(s.backlog.events))
		}
		s.skip, s.skipTo, c.Solo, skipping = true, c.latest, true, r
		events += s.backlog.events
		r.queue.scheduler.Expedite(time.Now(), &c.Channel)
	})
	if skipping != nil {
		skipping.Warn("parked events skipped by an operator", "events", events)
		skipping.Wake()
	}
	return events
}

func (e *Engine) eachParked(id, ruleID string, only *string, f func(*rule, *entry)) {
	e.withApp(id, func(a *app) {
		r := a.enabledRule(ruleID)
		if r == nil {
			return
		}
		for name, c := range r.queue.entries {
			listed := c.rejection != nil && !c.rejection.since.IsZero()
			if listed && (only == nil || name == *only) {
				f(r, c)
			}
		}
	})
}
