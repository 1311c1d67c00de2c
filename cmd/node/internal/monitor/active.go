package monitor

import (
	"sync"
	"time"

	"innkeeper/raftstore/workers"
	"innkeeper/transport/admin"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/limits"
)

// activeFor is how long a customer stays in the scrapes after one has found it active. Prometheus then sees its gauges return to zero and
// the final values of its counters, even if it scrapes only once a minute.
const activeFor = 2 * time.Minute

// ActiveApps selects the operator's own apps, and the customers that have something open, a problem or a raised limit. The operator's apps
// are always included, because an autoscaler needs the series of a worker group that is scaled to zero.
func (m *Monitor) ActiveApps() admin.AppSelection {
	cfg := m.cfg
	found := cfg.Accounting.Limits.Raised()
	scopes := make([]limits.Scope, len(found))
	for i, k := range found {
		scopes[i] = k.Scope
	}
	add := func(app string) { scopes = append(scopes, limits.AppScope(app)) }
	open, _ := cfg.Accounting.Meter.Active()
	for app, now := range open {
		if now != (meter.Now{}) {
			add(app)
		}
	}
	unsettled := dispatch.Selection{Unsettled: true}
	for _, r := range append(cfg.Delivery.NodeRules().Select(unsettled), cfg.Delivery.Dispatcher.Select(unsettled).Rules...) {
		add(r.App)
	}
	for _, g := range cfg.View.Store.Workers().Health(func(g workers.Health) bool { return g.Total+g.Held+g.Broken > 0 }) {
		add(g.App)
	}
	for _, o := range m.outboxStats() {
		if o.Failure != "" || o.OldestID != "" {
			add(o.App)
		}
	}
	for _, app := range cfg.Accounting.Budget.AppsAtShare() {
		add(app)
	}

	selection := admin.AppSelection{Apps: map[string]bool{}, Accounts: map[string]bool{}}
	for _, account := range m.ownAccounts() {
		selection.Accounts[account] = true
		for app := range cfg.Catalog.Apps.Directory().AppsOf(account, "") {
			selection.Apps[app] = true
		}
	}
	for _, scope := range m.active.update(time.Now(), scopes) {
		if app, ok := scope.App(); ok {
			selection.Apps[app], selection.Accounts[cfg.Catalog.Apps.AccountOf(app)] = true, true
		} else {
			selection.Accounts[scope.ID()] = true
		}
	}
	return selection
}

// activeScopes remembers when a scrape last found each app or account active.
type activeScopes struct {
	mu   sync.Mutex
	seen map[limits.Scope]time.Time
}

// update records the scopes that are active now, and returns those that have been within activeFor.
func (a *activeScopes) update(now time.Time, active []limits.Scope) (recent []limits.Scope) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.seen == nil {
		a.seen = map[limits.Scope]time.Time{}
	}
	for _, scope := range active {
		a.seen[scope] = now
	}
	for scope, at := range a.seen {
		if now.Sub(at) > activeFor {
			delete(a.seen, scope)
		} else {
			recent = append(recent, scope)
		}
	}
	return recent
}
