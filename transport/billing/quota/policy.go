package quota

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"innkeeper/cluster/tables"
	"innkeeper/transport/limits"
)

// Table holds the limits of apps, accounts and plans: scope → limits.Entry as JSON.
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

// policy combines the rows of Table with the declared limits, and resolves plans. It is safe for concurrent use.
type policy struct {
	logger *slog.Logger

	mu       sync.Mutex
	declared *Declared
	stored   tables.Copy[limits.Entry]
	planOf   map[limits.Scope]string
	users    map[string]map[limits.Scope]struct{} // by plan, which need not exist
}

func newPolicy(logger *slog.Logger) *policy {
	return &policy{logger: logger, declared: &Declared{}, planOf: map[limits.Scope]string{}, users: map[string]map[limits.Scope]struct{}{}}
}

// update applies changes of Table, and returns the limits of the apps and accounts that they affect.
func (p *policy) update(changes tables.Changes) map[limits.Scope]limits.Set {
	p.mu.Lock()
	defer p.mu.Unlock()
	sets := map[limits.Scope]limits.Set{}
	for _, d := range p.stored.Update(changes, p.decode) {
		if scope := limits.Scope(d.Key); !scope.IsPlan() {
			sets[scope] = p.resolve(scope)
		} else {
			for _, user := range slices.Collect(maps.Keys(p.users[scope.ID()])) {
				sets[user] = p.resolve(user)
			}
		}
	}
	return sets
}

// replace applies all rows of Table together with what the configuration declares, and returns the limits of all apps and accounts.
func (p *policy) replace(all tables.Changes, declared *Declared) map[limits.Scope]limits.Set {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.declared = declared
	p.stored.Update(all, p.decode)
	clear(p.planOf)
	clear(p.users)
	sets := map[limits.Scope]limits.Set{}
	for _, key := range slices.AppendSeq(keysOf(all.Written), maps.Keys(declared.Entries)) {
		if !key.IsPlan() {
			sets[key] = p.resolve(key)
		}
	}
	return sets
}

func keysOf(rows []tables.Row) (scopes []limits.Scope) {
	for _, row := range rows {
		scopes = append(scopes, limits.Scope(row.Key))
	}
	return scopes
}

func (p *policy) decode(row tables.Row) (entry limits.Entry, ok bool) {
	err := json.Unmarshal(row.Value, &entry)
	if err != nil {
		p.logger.Error("limits ignored: their entry in the log cannot be read", "scope", row.Key, "err", err)
	}
	return entry, err == nil
}

// entry returns what is set for a scope or a plan under some declared limits. p.mu is held.
func (p *policy) entry(declared *Declared, scope limits.Scope) (entry limits.Entry, exists bool) {
	stored := p.stored.Get(string(scope))
	_, inFile := declared.Entries[scope]
	return declared.over(scope, *cmp.Or(stored, &entry)), stored != nil || inFile
}

// resolve returns the limits of an app or an account, and records its plan. p.mu is held.
func (p *policy) resolve(scope limits.Scope) limits.Set {
	entry, _ := p.entry(p.declared, scope)
	previous := p.planOf[scope]
	if delete(p.users[previous], scope); len(p.users[previous]) == 0 {
		delete(p.users, previous)
	}
	if delete(p.planOf, scope); entry.Plan == "" {
		return entry.Own
	}
	if p.users[entry.Plan] == nil {
		p.users[entry.Plan] = map[limits.Scope]struct{}{}
	}
	p.planOf[scope], p.users[entry.Plan][scope] = entry.Plan, struct{}{}
	plan, _ := p.entry(p.declared, limits.PlanScope(entry.Plan))
	return entry.Over(plan.Own)
}

// current returns the declared limits, which the caller must not modify.
func (p *policy) current() *Declared {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.declared
}

// PlanOf returns the plan of an app or an account, or "".
func (p *policy) PlanOf(scope limits.Scope) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.planOf[scope]
}

// PlanUsers returns the apps and accounts that refer to a plan, in order.
func (p *policy) PlanUsers(plan string) []limits.Scope {
	p.mu.Lock()
	users := slices.Collect(maps.Keys(p.users[plan]))
	p.mu.Unlock()
	slices.Sort(users)
	return users
}

// CountPlanUsers returns the length of PlanUsers.
func (p *policy) CountPlanUsers(plan string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.users[plan])
}

// MissingPlans returns the plan of each app and account whose plan does not exist on this node. A node cannot refuse such a file at its
// start, because it has not read the partition log yet.
func (p *policy) MissingPlans() map[limits.Scope]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	missing := map[limits.Scope]string{}
	for plan, users := range p.users {
		if !p.hasPlan(p.declared, plan) {
			for scope := range users {
				missing[scope] = plan
			}
		}
	}
	return missing
}

func (p *policy) hasPlan(declared *Declared, plan string) bool {
	_, exists := p.entry(declared, limits.PlanScope(plan))
	return exists
}

// CheckPlans returns an error if replacing the declared limits would leave an app or an account with a plan that does not exist, and so
// without that plan's limits. A reference that is already broken does not count, because it must not block unrelated changes.
func (p *policy) CheckPlans(next Declared) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	scopes := slices.AppendSeq(slices.Collect(maps.Keys(next.Entries)), maps.Keys(p.declared.Entries))
	for plan, users := range p.users {
		if !p.hasPlan(&next, plan) {
			scopes = slices.AppendSeq(scopes, maps.Keys(users))
		}
	}
	slices.Sort(scopes)
	for _, scope := range scopes {
		entry, _ := p.entry(&next, scope)
		alreadyBroken := p.planOf[scope] == entry.Plan && !p.hasPlan(p.declared, entry.Plan)
		if entry.Plan != "" && !p.hasPlan(&next, entry.Plan) && !alreadyBroken {
			return fmt.Errorf("%s %s would have the plan %q, which is neither in limits.plans nor in innkeeper plans list; "+
				"correct the name, keep the plan, or assign another plan first", scope.Kind(), scope.ID(), entry.Plan)
		}
	}
	return nil
}
