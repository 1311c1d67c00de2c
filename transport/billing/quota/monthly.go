package quota

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/tick"
	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/limits"
)

// monthlyNames are the limits that monthly handles.
var monthlyNames = [...]limits.Name{limits.MonthlyMessages, limits.MonthlyBytes}

// monthly enforces monthly limits. The leader compares them with the meter and commits each milestone together with its event. Every
// node refuses publishes according to the committed milestones, so a restart changes nothing.
type monthly struct {
	c        *Config
	limiters *limits.Limiters
	cycles   *cycles

	mu         sync.Mutex
	milestones tables.Copy[milestone]
	enforced   int64                      // the result of nextQuarter when the limiters were last set
	due        map[limits.Scope]time.Time // scopes that each check examines, until a time
	sweep      []limits.Scope             // those that the current sweep has not examined yet
}

type milestone struct {
	scope limits.Scope
	limits.Milestone
}

const (
	// dueFor is how long a scope is examined after its limits have changed. That includes a failover.
	dueFor = 15 * time.Second
	// countedDueFor is the same after its usage has grown. It allows for some retries.
	countedDueFor = 2 * time.Second
	// sweepScopes is how many other scopes each check examines, in case a former leader has left a milestone unrecorded.
	sweepScopes = 50
)

func newMonthly(c *Config, limiters *limits.Limiters) *monthly {
	return &monthly{c: c, limiters: limiters, cycles: &cycles{c: c, past: map[string]pastUsage{}}, due: map[limits.Scope]time.Time{}}
}

// update applies changes of TableLevels.
func (m *monthly) update(changes tables.Changes) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.milestones.Update(changes, func(row tables.Row) (milestone, bool) {
		if k, ok := parseLevelKey(row.Key); ok && k.Name.Monthly() && len(row.Value) > 0 {
			return milestone{k.Scope, decodeMilestone(row.Value)}, true
		}
		return milestone{}, false
	}) {
		m.enforce(cmp.Or(d.New, d.Old).scope)
	}
}

// limitsChanged must be called after the limits of some scopes have changed.
func (m *monthly) limitsChanged(scopes iter.Seq[limits.Scope]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for scope := range scopes {
		if set := m.limiters.Limits(scope); set.HasMonthly() {
			m.due[scope] = time.Now().Add(dueFor)
		}
		m.enforce(scope)
	}
}

func (m *monthly) allLimitsChanged() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweep = nil
	m.enforceAll()
	for reached := range m.milestones.Values() { // they may have to be reset
		if reached.Level != limits.Normal {
			m.due[reached.scope] = time.Now().Add(dueFor)
		}
	}
}

// cycleChanged must be called when a scope may follow another billing cycle.
func (m *monthly) cycleChanged(scope limits.Scope) {
	if set := m.limiters.Limits(scope); set.HasMonthly() {
		m.limitsChanged(slices.Values([]limits.Scope{scope}))
	}
}

// noteCounted makes the scopes due whose usage has grown.
func (m *monthly) noteCounted() {
	apps := m.c.TakeCounted() // also without monthly limits, or the IDs would accumulate
	m.mu.Lock()
	defer m.mu.Unlock()
	until := time.Now().Add(countedDueFor)
	for _, app := range apps {
		for _, n := range monthlyNames {
			for k := range m.limiters.Of(app).Keys(n) {
				if until.After(m.due[k.Scope]) {
					m.due[k.Scope] = until
				}
			}
		}
	}
}

func decodeMilestone(value []byte) limits.Milestone {
	var about levelRow
	_ = json.Unmarshal(value[1:], &about) // an unreadable milestone does not hold, and the leader replaces it
	return limits.Milestone{Level: limits.Level(value[0]), MonthMs: about.MonthMs, Threshold: about.Threshold}
}

// nextQuarter changes whenever the period of a quota can have ended, because every cycle ends at a quarter hour.
func (m *monthly) nextQuarter() int64 { return meter.NextQuarter(m.cycles.nowMs()) }

// reached returns the committed milestone of a limit. m.mu is held.
func (m *monthly) reached(k limits.Key) limits.Milestone {
	return cmp.Or(m.milestones.Get(levelKey(k)), &milestone{}).Milestone
}

// enforce tells the limiters whether a scope has used up a quota. m.mu is held.
func (m *monthly) enforce(scope limits.Scope) {
	var name limits.Name
	exhausted := false
	for _, n := range monthlyNames {
		k := limits.Key{Scope: scope, Name: n}
		if reached := m.reached(k); reached.Level == limits.Exceeded && reached.Holds(m.limiters.Limit(k), m.cycles.start(scope, m.cycles.nowMs())) {
			name, exhausted = n, true
		}
	}
	m.limiters.SetExhausted(scope, name, exhausted)
}

// enforceAll is enforce for every scope that has reached a threshold. The milestones of past cycles have to be reset. m.mu is held.
func (m *monthly) enforceAll() {
	m.enforced = m.nextQuarter()
	for reached := range m.milestones.Values() {
		if reached.Level == limits.Normal {
			continue
		}
		m.enforce(reached.scope)
		if reached.MonthMs < m.cycles.start(reached.scope, m.cycles.nowMs()) {
			m.due[reached.scope] = time.Now().Add(dueFor)
		}
	}
}

// used returns the usage of a limit in the current cycle.
func (m *monthly) used(k limits.Key) int64 {
	nowMs := m.cycles.nowMs()
	used, _ := m.cycles.used(context.Background(), k, m.cycles.start(k.Scope, nowMs), nowMs) // the leader logs the error
	return used
}

// run checks the limits until ctx ends.
func (m *monthly) run(ctx context.Context) {
	ticker := tick.Every(reportInterval)
	for sleep.Until(ctx, ticker.Next()) {
		if err := m.check(ctx); err != nil && ctx.Err() == nil {
			m.c.Logger.Warn("cannot record the level of a monthly limit; retrying", "err", err)
		}
	}
}

// check admits publishes again in a new cycle. On the leader, it commits the milestones that were reached.
func (m *monthly) check(ctx context.Context) error {
	m.noteCounted()
	var unreadable error // it does not hold up the other scopes
	for _, scope := range m.nextScopes(m.c.Cluster.Leads()) {
		nowMs := m.cycles.nowMs()
		startMs := m.cycles.start(scope, nowMs)
		for _, n := range monthlyNames {
			k := limits.Key{Scope: scope, Name: n}
			if limit := m.limiters.Limit(k); limit != (limits.Limit{}) {
				used, err := m.cycles.used(ctx, k, startMs, nowMs)
				unreadable = cmp.Or(unreadable, err)
				if err := m.record(ctx, k, limit, startMs, used); err != nil {
					return err
				}
			}
		}
	}
	return unreadable
}

// nextScopes returns the scopes that a leader examines now.
func (m *monthly) nextScopes(leads bool) []limits.Scope {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.nextQuarter() != m.enforced {
		m.enforceAll()
		m.cycles.forgetUnused()
	}
	now := time.Now()
	maps.DeleteFunc(m.due, func(_ limits.Scope, until time.Time) bool { return now.After(until) })
	if !leads {
		return nil
	}
	if len(m.sweep) == 0 {
		m.sweep = m.limiters.ScopesWith(monthlyNames[:]...)
	}
	n := min(len(m.sweep), sweepScopes)
	scopes := slices.AppendSeq(slices.Clone(m.sweep[:n]), maps.Keys(m.due))
	m.sweep = m.sweep[n:]
	return scopes
}

// record commits the milestones of one limit. It starts from the log, which may be ahead of what was applied.
func (m *monthly) record(ctx context.Context, k limits.Key, limit limits.Limit, monthMs, used int64) error {
	var reached limits.Milestone
	if row, ok := m.c.Log.Row(TableLevels, levelKey(k)); ok && len(row.Value) > 0 {
		reached = decodeMilestone(row.Value)
	}
	if reached.MonthMs > m.c.Clock.Now().Add(time.Hour).UnixMilli() {
		reached.MonthMs = 0 // a wrong clock has dated it, so it would hold until the end of that month
	}
	for _, step := range reached.Advance(limit, monthMs, used) {
		about, _ := json.Marshal(levelRow{SinceMs: m.c.Clock.Now().UnixMilli(), MonthMs: step.MonthMs, Threshold: step.Threshold})
		change := Change{Table: TableLevels, Key: levelKey(k), Level: step.Level, About: about}
		if step.Level != limits.Normal {
			m.c.Logger.Info("a monthly limit has reached a threshold", "scope", k.Scope, "limit", k.Name, "level", step.Level, "value", used)
			change.notify(m.limiters.Apps(k.Scope), Notice{Name: k.Name.String(), Scope: k.Scope.Kind(), ID: k.Scope.ID(), Value: used, Threshold: step.Threshold})
		}
		if err := m.c.Log.Announce(ctx, change); err != nil {
			return err
		}
	}
	return nil
}
