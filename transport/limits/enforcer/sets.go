package enforcer

import (
	"context"
	"encoding/json"
	"errors"

	"innkeeper/cluster/tables"
	"innkeeper/transport/limits"
)

// Table is the table of the partition log that holds the limits of apps and accounts: scope → limits.Set as JSON.
const Table = "limits"

// Apply applies the rows of Table.
func (e *Enforcer) Apply(rows []tables.Row) {
	sets := map[limits.Scope]limits.Set{}
	for _, r := range rows {
		var set limits.Set
		if err := json.Unmarshal(r.Value, &set); err != nil {
			e.Logger.Error("limits ignored: their entry in the log cannot be read", "scope", r.Key, "err", err)
			continue
		}
		sets[limits.Scope(r.Key)] = set
	}
	e.Gates.Set(limits.Config{Sets: sets, Account: e.Accounts()})
	e.Changed()
}

// Read returns the limits of a scope and the version of their row, 0 if there are none.
func (e *Enforcer) Read(scope limits.Scope) (set limits.Set, version uint64, err error) {
	row, ok := e.Log.Row(Table, string(scope))
	if !ok {
		return set, 0, nil
	}
	return set, row.Version, json.Unmarshal(row.Value, &set)
}

// Scopes are all apps and accounts with a row in Table, in order.
func (e *Enforcer) Scopes() []limits.Scope {
	rows, _ := e.Log.Rows(Table)
	scopes := make([]limits.Scope, len(rows))
	for i, row := range rows {
		scopes[i] = limits.Scope(row.Key)
	}
	return scopes
}

// LimitNewApp sets the limits of an app that was just created. All nodes have applied them when it returns.
func (e *Enforcer) LimitNewApp(ctx context.Context, app string) error {
	set, err := e.NewApps()
	if err != nil || set.Empty() {
		return err
	}
	value, err := json.Marshal(set)
	if err != nil {
		return err
	}
	version, err := e.Log.Put(ctx, tables.Put{Table: Table, Key: string(limits.AppScope(app)), Value: value, IfAbsent: true})
	if errors.Is(err, tables.ErrExists) {
		return nil // an operator has set some already
	}
	if err != nil {
		return err
	}
	return e.Spread(ctx, Table, version)
}

// UnlimitApp removes the limits of an app that was just deleted, and how they stood.
func (e *Enforcer) UnlimitApp(ctx context.Context, app string) error {
	scope := limits.AppScope(app)
	if _, err := e.Log.Delete(ctx, Table, string(scope)); err != nil {
		return err
	}
	return ForgetLevels(ctx, e.Log, scope, limits.Set{})
}

// ForgetLevels removes the levels of limits that a scope no longer has; set is what it has. Otherwise apps would not be notified when
// such a limit is set again and exceeded.
func ForgetLevels(ctx context.Context, log interface {
	Row(table, key string) (tables.Row, bool)
	Delete(ctx context.Context, table, key string) (version uint64, err error)
}, scope limits.Scope, set limits.Set) error {
	for n := range limits.NumNames {
		key := levelKey(limits.Key{Scope: scope, Name: n})
		if _, ok := log.Row(tableLevels, key); !ok || set[n] != (limits.Limit{}) {
			continue
		}
		if _, err := log.Delete(ctx, tableLevels, key); err != nil {
			return err
		}
	}
	return nil
}
