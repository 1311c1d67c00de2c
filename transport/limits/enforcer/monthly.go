package enforcer

import (
	"context"
	"encoding/json"
	"sync"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tick"
	"innkeeper/transport/limits"
	"innkeeper/transport/telemetry/meter"
)

// monthlyNames are the limits that monthly handles.
var monthlyNames = [...]limits.Name{limits.MonthlyMessages, limits.MonthlyBytes}

// monthly enforces monthly limits. The leader compares them with the meter and commits each milestone together with its event. Every
// node refuses publishes according to the committed milestones, so a restart changes nothing.
type monthly struct {
	c     *Config
	gates *limits.Gates

	mu         sync.Mutex
	scopes     []limits.ScopeLimits // those with a monthly limit; nil when check has to collect them again
	milestones map[limits.Key]limits.Milestone
	monthMs    int64 // for which the gates were last set
}

// ApplyLevels applies the rows of TableLevels.
func (e *Enforcer) ApplyLevels(rows []tables.Row) { e.monthly.apply(rows) }

func (m *monthly) apply(rows []tables.Row) {
	milestones := map[limits.Key]limits.Milestone{}
	for _, row := range rows {
		if k, ok := parseLevelKey(row.Key); ok && k.Name.Monthly() && len(row.Value) > 0 {
			milestones[k] = decodeMilestone(row.Value)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.milestones = milestones
	m.setGates(m.month())
}

// limitsChanged must be called after a monthly limit has changed in the gates.
func (m *monthly) limitsChanged() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.scopes = nil
	m.setGates(m.month())
}

func decodeMilestone(value []byte) limits.Milestone {
	var about levelRow
	_ = json.Unmarshal(value[1:], &about) // an unreadable milestone does not hold, and the leader replaces it
	return limits.Milestone{Level: limits.Level(value[0]), MonthMs: about.MonthMs, Threshold: about.Threshold}
}

// month returns the start of the current month, by the time that the meter uses.
func (m *monthly) month() int64 { return meter.Month.Start(m.c.Clock.Earliest().UnixMilli()) }

// setGates tells the gates which scopes have used up a quota. m.mu is held.
func (m *monthly) setGates(monthMs int64) {
	exhausted := map[limits.Scope]limits.Name{}
	for k, reached := range m.milestones {
		if reached.Level == limits.Over && reached.Holds(m.gates.Limit(k), monthMs) {
			exhausted[k.Scope] = max(exhausted[k.Scope], k.Name)
		}
	}
	m.monthMs = monthMs
	m.gates.Exhaust(exhausted)
}

// used returns a scope's usage in a month.
func (m *monthly) used(k limits.Key, monthMs int64) int64 {
	series := meter.AccountSeries(k.Scope.ID())
	if app, ok := k.Scope.App(); ok {
		series = meter.AppSeries(app)
	}
	counters := m.c.Month(series, monthMs)
	if k.Name == limits.MonthlyBytes {
		return int64(counters.Bytes())
	}
	return int64(counters.Messages())
}

// run checks the limits until ctx ends. It has its own goroutine, so that many events at once do not delay the quota lease.
func (m *monthly) run(ctx context.Context) {
	ticker := tick.Every(limitsEvery)
	for {
		select {
		case <-ticker.Next():
		case <-ctx.Done():
			return
		}
		if err := m.check(ctx); err != nil && ctx.Err() == nil {
			m.c.Logger.Warn("cannot record the level of a monthly limit; retrying", "err", err)
		}
	}
}

// check reopens the gates in a new month. On the leader, it commits the milestones that were reached.
func (m *monthly) check(ctx context.Context) error {
	monthMs := m.month()
	m.mu.Lock()
	if monthMs != m.monthMs {
		m.setGates(monthMs)
	}
	if m.scopes == nil {
		m.scopes = m.gates.ScopesWith(monthlyNames[:]...)
	}
	scopes, milestones := m.scopes, m.milestones
	m.mu.Unlock()
	if !m.c.Cluster.Leads() {
		return nil
	}
	for _, s := range scopes {
		for _, n := range monthlyNames {
			k := limits.Key{Scope: s.ID, Name: n}
			if s.Limits[n] == (limits.Limit{}) {
				continue
			}
			if used := m.used(k, monthMs); len(milestones[k].Advance(s.Limits[n], monthMs, used)) > 0 {
				if err := m.record(ctx, k, s, monthMs, used); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// record commits the milestones of one limit. It starts from the log, which may be ahead of what was applied.
func (m *monthly) record(ctx context.Context, k limits.Key, s limits.ScopeLimits, monthMs, used int64) error {
	var reached limits.Milestone
	if row, ok := m.c.Log.Row(TableLevels, levelKey(k)); ok && len(row.Value) > 0 {
		reached = decodeMilestone(row.Value)
	}
	for _, step := range reached.Advance(s.Limits[k.Name], monthMs, used) {
		about, _ := json.Marshal(levelRow{SinceMs: m.c.Clock.Now().UnixMilli(), MonthMs: step.MonthMs, Threshold: step.Threshold})
		change := Change{Table: TableLevels, Key: levelKey(k), Level: step.Level, About: about}
		if step.Level != limits.Calm {
			m.c.Logger.Info("a monthly limit has reached a threshold", "scope", k.Scope, "limit", k.Name, "level", step.Level, "value", used)
			change.notify(m.c.Apps(), s, Notice{Name: k.Name.String(), Scope: k.Scope.Kind(), ID: k.Scope.ID(), Value: used, Threshold: step.Threshold})
		}
		if err := m.c.Log.Announce(ctx, change); err != nil {
			return err
		}
	}
	return nil
}
