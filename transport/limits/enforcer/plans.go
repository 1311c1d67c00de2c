package enforcer

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"innkeeper/cluster/tables"
	"innkeeper/transport/limits"
)

// CheckPlans returns an error if replacing the declared limits would leave an app or an account with a plan that does not exist, and so
// without that plan's limits. A reference that is already broken does not count, because it must not block unrelated changes.
func (e *Enforcer) CheckPlans(next Declared) error {
	rows, _ := e.Log.Rows(Table)
	before, after := missingPlans(e.declared.Load(), rows), missingPlans(&next, rows)
	for _, scope := range slices.Sorted(maps.Keys(after)) {
		if plan := after[scope]; before[scope] != plan {
			return fmt.Errorf("%s %s would have the plan %q, which is neither in limits.plans nor in innkeeper plans list; "+
				"correct the name, keep the plan, or assign another plan first", scope.Kind(), scope.ID(), plan)
		}
	}
	return nil
}

// missingPlans returns the plan of each scope whose plan is neither declared nor stored.
func missingPlans(declared *Declared, rows []tables.Row) map[limits.Scope]string {
	entries := map[limits.Scope]limits.Entry{}
	maps.Copy(entries, declared.Entries)
	for _, row := range rows {
		var entry limits.Entry
		_ = json.Unmarshal(row.Value, &entry) // Apply logs the error
		entries[limits.Scope(row.Key)] = declared.over(limits.Scope(row.Key), entry)
	}
	return missingAmong(entries)
}

func missingAmong(entries map[limits.Scope]limits.Entry) map[limits.Scope]string {
	missing := map[limits.Scope]string{}
	for scope, entry := range entries {
		if _, exists := entries[limits.PlanScope(entry.Plan)]; entry.Plan != "" && !exists {
			missing[scope] = entry.Plan
		}
	}
	return missing
}

// MissingPlans returns the plan of each app and account whose plan does not exist on this node. A node cannot refuse such a file at its
// start, because it has not read the partition log yet. The caller must not modify the map.
func (e *Enforcer) MissingPlans() map[limits.Scope]string {
	if missing := e.missingPlans.Load(); missing != nil {
		return *missing
	}
	return nil
}
