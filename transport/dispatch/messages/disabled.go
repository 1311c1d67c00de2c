package messages

import "time"

// A disabled message or presence rule keeps its queue and selects its channels as before, so their messages wait for it. It sends nothing.

// SetDisabled says which rules of an app are disabled, and until when each holds its messages, in cluster time. Call it before Replace.
func (e *Engine) SetDisabled(id string, until map[string]time.Time) {
	if len(until) > 0 {
		e.apps.LoadOrStore(id, &app{})
	}
	e.withApp(id, func(a *app) {
		before := a.disabled
		a.disabled = until
		for _, r := range a.rules {
			if before[r.Rule.ID].Equal(until[r.Rule.ID]) {
				continue
			}
			r.resumed = !r.isDisabled()
			r.Wake()
		}
	})
}

// isDisabled needs app.mu.
func (r *rule) isDisabled() bool {
	_, found := r.app.disabled[r.Rule.ID]
	return found
}

// enabledRule returns nil for a rule that does not exist or is disabled. a.mu is held.
func (a *app) enabledRule(id string) *rule {
	if r := a.rule(id); r != nil && !r.isDisabled() {
		return r
	}
	return nil
}

// holdsUntil returns when a disabled rule stops holding its messages, by the local clock, or zero if it is enabled. app.mu is held.
func (r *rule) holdsUntil(now time.Time) time.Time {
	if !r.isDisabled() {
		return time.Time{}
	}
	return now.Add(r.app.disabled[r.Rule.ID].Sub(r.cfg.Clock.Now()))
}
