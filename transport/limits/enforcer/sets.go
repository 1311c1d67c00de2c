package enforcer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/transport/limits"
)

// Table is the table of the partition log that holds the limits of apps, accounts and plans: scope → limits.Entry as JSON.
const Table = "limits"

// Declared holds the limits that come from configuration files. They take precedence over the rows of Table.
type Declared struct {
	Entries      map[limits.Scope]limits.Entry // of apps and plans
	MessageSizes map[string]int                // see limits.Config
}

// over combines what is declared for a scope with what is stored for it. A declared plan replaces a stored one completely.
func (d *Declared) over(scope limits.Scope, stored limits.Entry) limits.Entry {
	declared, ok := d.Entries[scope]
	if ok && scope.IsPlan() {
		return declared
	}
	return limits.Entry{Plan: cmp.Or(declared.Plan, stored.Plan), Own: declared.Over(stored.Own)}
}

// Apply applies all rows of Table, and what the configuration declares. A node that sends sparse reports must use Update instead.
func (e *Enforcer) Apply(rows []tables.Row) { e.Update(tables.Changes{Written: rows, Complete: true}) }

// Update applies changes of Table. For a change of an app's row, the cost does not depend on the number of other apps.
func (e *Enforcer) Update(changes tables.Changes) {
	stored := map[limits.Scope]limits.Entry{}
	if !changes.Complete {
		for _, key := range changes.Removed {
			stored[limits.Scope(key)] = limits.Entry{}
		}
		for _, r := range changes.Written {
			stored[limits.Scope(r.Key)], _ = e.readEntry(r)
		}
		if !slices.ContainsFunc(slices.Collect(maps.Keys(stored)), limits.Scope.IsPlan) {
			e.updateGates(stored, changes.Version)
			return
		}
		changes.Written, changes.Version = e.Log.Rows(Table) // any scope may have the plan
	}
	e.setGates(changes.Written, changes.Version)
	e.monthly.limitsChanged()
	e.Changed()
}

// AccountsChanged applies the limits of the accounts to which some apps belong now.
func (e *Enforcer) AccountsChanged(apps []string) {
	changed := slices.DeleteFunc(slices.Clone(apps), func(app string) bool { return !e.Gates.AccountChanged(app) })
	if len(changed) > 0 {
		e.ChannelLimitsChanged(changed)
	}
}

// readEntry returns an empty entry for a row that cannot be read.
func (e *Enforcer) readEntry(r tables.Row) (entry limits.Entry, ok bool) {
	if err := json.Unmarshal(r.Value, &entry); err != nil {
		e.Logger.Error("limits ignored: their entry in the log cannot be read", "scope", r.Key, "err", err)
		return limits.Entry{}, false
	}
	return entry, true
}

// updateGates applies the stored entries of some apps and accounts.
func (e *Enforcer) updateGates(stored map[limits.Scope]limits.Entry, version uint64) {
	sets, missing := map[limits.Scope]limits.Set{}, map[limits.Scope]string{}
	maps.Copy(missing, e.MissingPlans())
	var apps []string // with other limits for their channels
	var accounts, monthly bool
	for scope, entry := range stored {
		entry = e.declared.Load().over(scope, entry)
		plan, exists := e.plans[entry.Plan]
		if delete(missing, scope); entry.Plan != "" && !exists {
			missing[scope] = entry.Plan
		}
		was, is := e.Gates.Limits(scope).Limits, entry.Over(plan)
		sets[scope], monthly = is, monthly || was.HasMonthly() || is.HasMonthly()
		if was[limits.PresenceMembers] == is[limits.PresenceMembers] && was[limits.ChannelMessageRate] == is[limits.ChannelMessageRate] {
			continue
		}
		if app, ok := scope.App(); ok {
			apps = append(apps, app)
		} else {
			accounts = true
		}
	}
	e.missingPlans.Store(&missing)
	e.Gates.Update(version, sets)
	if monthly {
		e.monthly.limitsChanged()
	}
	if accounts {
		e.Changed()
	} else if len(apps) > 0 {
		e.ChannelLimitsChanged(apps)
	}
}

func (e *Enforcer) setGates(rows []tables.Row, version uint64) {
	declared := &Declared{}
	if e.Declared != nil {
		*declared = e.Declared()
	}
	e.declared.Store(declared)
	entries := map[limits.Scope]limits.Entry{}
	maps.Copy(entries, declared.Entries)
	for _, r := range rows {
		if entry, ok := e.readEntry(r); ok {
			entries[limits.Scope(r.Key)] = declared.over(limits.Scope(r.Key), entry)
		}
	}
	e.missingPlans.Store(new(missingAmong(entries)))
	sets := map[limits.Scope]limits.Set{}
	e.plans = map[string]limits.Set{}
	for scope, entry := range entries {
		if scope.IsPlan() {
			e.plans[scope.ID()] = entry.Own
		} else {
			sets[scope] = entry.Over(entries[limits.PlanScope(entry.Plan)].Own)
		}
	}
	e.Gates.Set(limits.Config{Sets: sets, MessageSizes: declared.MessageSizes, Account: e.Accounts(), Version: version})
}

func (e *Enforcer) declares() bool { return len(e.declared.Load().Entries) > 0 }

// InFile returns what the configuration declares for an app or a plan.
func (e *Enforcer) InFile(scope limits.Scope) (entry limits.Entry, ok bool) {
	entry, ok = e.declared.Load().Entries[scope]
	return entry, ok
}

// Stored returns the row of a scope or a plan and its version, which is 0 if there is none.
func (e *Enforcer) Stored(scope limits.Scope) (entry limits.Entry, version uint64, err error) {
	row, ok := e.Log.Row(Table, string(scope))
	if !ok {
		return entry, 0, nil
	}
	err = json.Unmarshal(row.Value, &entry)
	return entry, row.Version, err
}

// Entry is Stored, combined with what the configuration declares.
func (e *Enforcer) Entry(scope limits.Scope) (entry limits.Entry, version uint64, err error) {
	entry, version, err = e.Stored(scope)
	return e.declared.Load().over(scope, entry), version, err
}

// Read returns the limits that apply to a scope, including those of its plan, and the version of its row.
func (e *Enforcer) Read(scope limits.Scope) (set limits.Set, version uint64, err error) {
	entry, version, err := e.Entry(scope)
	if err != nil || entry.Plan == "" {
		return entry.Own, version, err
	}
	plan, _, err := e.Entry(limits.PlanScope(entry.Plan))
	return entry.Over(plan.Own), version, err
}

// Scopes are all apps and accounts with stored or declared limits, in order.
func (e *Enforcer) Scopes() []limits.Scope { return slices.DeleteFunc(e.keys(), limits.Scope.IsPlan) }

// Plans are all plans, in order.
func (e *Enforcer) Plans() []limits.Scope {
	return slices.DeleteFunc(e.keys(), func(s limits.Scope) bool { return !s.IsPlan() })
}

func (e *Enforcer) keys() []limits.Scope {
	rows, _ := e.Log.Rows(Table)
	scopes := slices.Collect(maps.Keys(e.declared.Load().Entries))
	for _, row := range rows {
		scopes = append(scopes, limits.Scope(row.Key))
	}
	slices.Sort(scopes)
	return slices.Compact(scopes)
}

// Prepare must succeed before an entry is written. A released version would ignore all limits of a scope whose entry has a plan or a
// monthly limit, so such nodes are ruled out first.
func (e *Enforcer) Prepare(ctx context.Context, scope limits.Scope, entry limits.Entry) error {
	if _, declared := e.InFile(limits.PlanScope(entry.Plan)); declared {
		return e.Features.Require(ctx, protocol.DeclaredLimits)
	}
	if entry.Own.NeedsLevel4() {
		return e.Features.Require(ctx, protocol.NewLimits)
	}
	if !scope.IsPlan() && entry.Plan == "" && !entry.Own.HasMonthly() {
		return nil
	}
	return e.Features.Require(ctx, protocol.Plans)
}

// LimitNewApp sets the limits of an app that was just created. All nodes have applied them when it returns.
func (e *Enforcer) LimitNewApp(ctx context.Context, app string) error {
	entry, err := e.NewApps()
	if err != nil || entry == (limits.Entry{}) {
		return err
	}
	if err := e.Prepare(ctx, limits.AppScope(app), entry); err != nil {
		return err
	}
	value, err := json.Marshal(entry)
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
		if _, ok := log.Row(TableLevels, key); !ok || set[n] != (limits.Limit{}) {
			continue
		}
		if _, err := log.Delete(ctx, TableLevels, key); err != nil {
			return err
		}
	}
	return nil
}
