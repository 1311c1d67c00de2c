package terms

import (
	"innkeeper/cmd/node/config"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/centrifugo/settings"
	"innkeeper/transport/limits"
)

// Limits returns the limits and plans that a validated configuration declares.
func Limits(cfg *config.Config) quota.Declared {
	d := quota.Declared{Entries: map[limits.Scope]limits.Entry{}, MessageSizes: map[string]int{}}
	for name, plan := range cfg.Limits.Plans {
		d.Entries[limits.PlanScope(name)] = limits.Entry{Own: limitSet(plan)}
	}
	for _, app := range cfg.Apps {
		if entry := (limits.Entry{Plan: app.Plan, Own: limitSet(app.Limits)}); entry != (limits.Entry{}) {
			d.Entries[limits.AppScope(app.ID)] = entry
		}
		if app.ID == settings.ImportedApp && app.Centrifugo != nil {
			d.MessageSizes[app.ID] = settings.MessageSize
		}
	}
	return d
}

// limitSet omits the limits that this version does not know.
func limitSet(declared config.LimitSet) (set limits.Set) {
	for name, t := range declared {
		set.Put(name, limits.Limit{Soft: int64(t.Soft), Hard: int64(t.Hard)})
	}
	return set
}
