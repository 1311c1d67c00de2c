package quota

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"innkeeper/cluster/tables"
	"innkeeper/transport/limits"
)

// store reads and writes the rows of Table. It reads the partition log, which can be ahead of the policy.
type store struct {
	c      *Config
	policy *policy
}

// InFile returns what the configuration declares for an app or a plan.
func (s *store) InFile(scope limits.Scope) (entry limits.Entry, ok bool) {
	entry, ok = s.policy.current().Entries[scope]
	return entry, ok
}

// Stored returns the row of a scope or a plan and its version, which is 0 if there is none.
func (s *store) Stored(scope limits.Scope) (entry limits.Entry, version uint64, err error) {
	row, ok := s.c.Log.Row(Table, string(scope))
	if !ok {
		return entry, 0, nil
	}
	err = json.Unmarshal(row.Value, &entry)
	return entry, row.Version, err
}

// Entry is Stored, combined with what the configuration declares.
func (s *store) Entry(scope limits.Scope) (entry limits.Entry, version uint64, err error) {
	entry, version, err = s.Stored(scope)
	return s.policy.current().over(scope, entry), version, err
}

// Read returns the limits that apply to a scope, including those of its plan, and the version of its row.
func (s *store) Read(scope limits.Scope) (set limits.Set, version uint64, err error) {
	entry, version, err := s.Entry(scope)
	if err != nil || entry.Plan == "" {
		return entry.Own, version, err
	}
	plan, _, err := s.Entry(limits.PlanScope(entry.Plan))
	return entry.Over(plan.Own), version, err
}

// List returns the apps, accounts and plans with stored or declared limits that a range selects, in order.
func (s *store) List(r tables.Range) []limits.Scope {
	scopes := keysOf(s.c.Log.Scan(Table, r))
	for scope := range s.policy.current().Entries {
		if strings.HasPrefix(string(scope), r.Prefix) && string(scope) > r.After {
			scopes = append(scopes, scope)
		}
	}
	slices.Sort(scopes)
	if scopes = slices.Compact(scopes); r.Limit > 0 {
		scopes = scopes[:min(len(scopes), r.Limit)]
	}
	return scopes
}

// Scopes returns all apps and accounts with stored or declared limits, in order.
func (s *store) Scopes() []limits.Scope {
	return s.List(tables.Range{Prefix: "a"}) // "account/" and "app/"
}

// Plans returns all plans, in order.
func (s *store) Plans() []limits.Scope {
	return s.List(tables.Range{Prefix: string(limits.PlanScope(""))})
}

// LimitNewApp sets the limits of an app that was just created. All nodes have applied them when it returns.
func (s *store) LimitNewApp(ctx context.Context, app string) error {
	entry, err := s.c.NewApps()
	if err != nil || entry == (limits.Entry{}) {
		return err
	}
	value, err := json.Marshal(entry)
	if err != nil {
		return err
	}
	version, err := s.c.Log.Put(ctx, tables.Put{Table: Table, Key: string(limits.AppScope(app)), Value: value, IfAbsent: true})
	if errors.Is(err, tables.ErrExists) {
		return nil // an operator has set some already
	}
	if err != nil {
		return err
	}
	return s.c.Spread(ctx, Table, version)
}

// UnlimitApp removes the limits of an app that was just deleted, and their levels.
func (s *store) UnlimitApp(ctx context.Context, app string) error {
	scope := limits.AppScope(app)
	if _, err := s.c.Log.Delete(ctx, Table, string(scope)); err != nil {
		return err
	}
	return ForgetLevels(ctx, s.c.Log, scope, limits.Set{})
}

// ForgetLevels removes the levels of limits that a scope no longer has; set is what it has. Otherwise apps would not be notified when
// such a limit is set again and exceeded.
func ForgetLevels(ctx context.Context, log tables.Log, scope limits.Scope, set limits.Set) error {
	for n := range limits.NumNames {
		key := levelKey(limits.Key{Scope: scope, Name: n})
		if _, ok := log.Row(TableLevels, key); !ok || set[n] != (limits.Limit{}) {
			continue
		}
		if _, err := log.Delete(ctx, TableLevels, key); err != nil {
			return err
		}
	}
	return nil
}
