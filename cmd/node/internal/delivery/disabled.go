package delivery

import (
	"time"

	"innkeeper/archive"
	"innkeeper/cmd/node/internal/apps/definition"
	"innkeeper/transport/dispatch"
)

// holdsUntil returns until when the messages of a disabled message or presence rule wait for it. It is zero for any other rule, and
// for one that never ran. The time is that of the backlog's age limit.
func holdsUntil(r *definition.Rule) time.Time {
	if r.Enabled() || !dispatch.ReadsHistory(r.Source) || definition.NeverRan(r.Row) {
		return time.Time{}
	}
	return time.UnixMilli(max(r.Row.CreatedMs, r.Row.ModifiedMs)).Add(archive.BacklogAge)
}

// holdingRules returns the disabled rules of an app for which messages still wait, with holdsUntil.
func (s *ruleSource) holdingRules(app *definition.App) (until map[string]time.Time) {
	until = map[string]time.Time{}
	for i := range app.Rules {
		if end := holdsUntil(&app.Rules[i]); s.view.Clock.Now().Before(end) {
			until[app.Rules[i].ID] = end
		}
	}
	return until
}

// withHoldingRules returns a copy of an app that has only those rules, as if they were enabled. It is nil if there are none.
func (s *ruleSource) withHoldingRules(app *definition.App) *definition.App {
	until := s.holdingRules(app)
	if len(until) == 0 {
		return nil
	}
	holding := *app
	holding.Rules = nil
	for _, r := range app.Rules {
		if _, holds := until[r.ID]; holds {
			row := *r.Row
			row.Disabled, r.Row = false, &row
			holding.Rules = append(holding.Rules, r)
		}
	}
	return &holding
}

// disabledAmong returns holdsUntil for those of some served rules that are disabled.
func (s *ruleSource) disabledAmong(id string, rules []dispatch.Rule) map[string]time.Time {
	app, until := s.catalog.Apps.App(id), map[string]time.Time{}
	for i := range rules {
		if r := app.Rule(rules[i].ID); r != nil && !holdsUntil(r).IsZero() {
			until[r.ID] = holdsUntil(r)
		}
	}
	return until
}
