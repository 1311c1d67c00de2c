package messages

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch"
)

// A rule that is Holding keeps its queue and selects its channels as before, so their messages wait for it. It sends nothing. So does a rule
// that is Kept after it has run in this process, but its worker is stopped.

// follow applies the State and the Start of the rule's latest version, and returns the result of ruleStart.learn. app.mu is held.
func (r *rule) follow(latest *dispatch.Rule, now time.Time) (hasForeign bool) {
	hasForeign = r.start.learn(latest, now, r.peaks)
	wasDisabled := r.isDisabled()
	r.state = latest.State
	if wasDisabled && !r.isDisabled() {
		r.resumed = true
		r.Wake()
	}
	return hasForeign
}

// keep returns those of the app's rules that are Kept among the latest ones, and puts them in that state. a.mu is held.
func (a *app) keep(latest []dispatch.Rule) (kept []*rule) {
	a.keptIDs = nil
	for i := range latest {
		if latest[i].State == dispatch.Kept {
			a.keptIDs = append(a.keptIDs, latest[i].ID)
		}
	}
	a.keeps = len(a.keptIDs) > 0
	for _, r := range a.rules {
		covers := func(l dispatch.Rule) bool {
			return l.State == dispatch.Kept && (l.ID == r.Rule.ID || l.ID == dispatch.AnyRule)
		}
		if slices.ContainsFunc(latest, covers) {
			r.state = dispatch.Kept
			kept = append(kept, r)
		}
	}
	return kept
}

// keeps reports whether an app has Kept rules. Any of its rows may belong to them, so none is an orphan.
func (e *Engine) keeps(id string) (keeps bool) {
	e.withApp(id, func(a *app) { keeps = a.keeps })
	return keeps
}

// keepsRule reports whether one rule of an app is Kept.
func (e *Engine) keepsRule(id, ruleID string) (keeps bool) {
	e.withApp(id, func(a *app) {
		keeps = slices.Contains(a.keptIDs, ruleID) || slices.Contains(a.keptIDs, dispatch.AnyRule)
	})
	return keeps
}

// isDisabled needs app.mu.
func (r *rule) isDisabled() bool { return r.state == dispatch.Holding || r.state == dispatch.Kept }

// enabledRule returns nil for a rule that does not exist or is disabled. a.mu is held.
func (a *app) enabledRule(id string) *rule {
	if r := a.rule(id); r != nil && !r.isDisabled() {
		return r
	}
	return nil
}
