package enforcer

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"innkeeper/transport/limits"
)

// TableLevels holds the level of each limit: scope and name → a byte with the level, then levelRow as JSON.
const TableLevels = "limit-levels"

// levelRow is the rest of what is known about a limit's level.
type levelRow struct {
	SinceMs int64 `json:"since_ms"`
	// Of a monthly limit: see limits.Milestone.
	MonthMs   int64 `json:"month_ms,omitempty"`
	Threshold int64 `json:"threshold,omitempty"`
}

// Change is the change of a limit's level, as the partition log takes it: a row, and an event for some apps.
type Change struct {
	Table, Key string
	Level      limits.Level // the row's first byte; the same level again is no change
	About      []byte       // the rest of the row
	Apps       []string     // that are notified
	Text       string       // a Notice as JSON; "" notifies no app
}

// Notice is the limit of an event, as rules with the source limits send it.
type Notice struct {
	Name      string `json:"name"`
	Scope     string `json:"scope"` // app or account
	ID        string `json:"id"`    // of the scope
	Value     int64  `json:"value"`
	Threshold int64  `json:"threshold"`
	Refused   uint64 `json:"refused,omitempty"` // in the last second
}

// String is the notice for people.
func (n Notice) String() string {
	text := fmt.Sprintf("%s of %s %s: %d of %d", n.Name, n.Scope, n.ID, n.Value, n.Threshold)
	if n.Refused > 0 {
		text += fmt.Sprintf(", %d refused", n.Refused)
	}
	return text
}

// levelKey is the row of a limit's level.
func levelKey(k limits.Key) string { return string(k.Scope) + "/" + k.Name.String() }

// parseLevelKey is the inverse of levelKey.
func parseLevelKey(key string) (limits.Key, bool) {
	i := strings.LastIndexByte(key, '/')
	name, err := limits.ParseName(key[i+1:])
	return limits.Key{Scope: limits.Scope(key[:max(i, 0)]), Name: name}, err == nil
}

// level is the level of a limit, as the leader saw it last, and since when; 0 is unknown.
func (e *Enforcer) level(k limits.Key) (level limits.Level, sinceMs int64) {
	row, ok := e.Log.Row(TableLevels, levelKey(k))
	if !ok || len(row.Value) == 0 {
		return limits.Calm, 0
	}
	var about levelRow
	json.Unmarshal(row.Value[1:], &about) // unreadable counts as unknown
	return limits.Level(row.Value[0]), about.SinceMs
}

// State is one limit and how it stands.
type State struct {
	limits.Key
	limits.Limit
	Value   int64 // in the whole cluster, a second ago; 0 of a limit of one channel, connection or publish
	Level   limits.Level
	SinceMs int64  // when the level was reached; 0 is unknown
	Refused uint64 // by this node
}

// Usage is how a limit stands. It leaves out the thresholds and what was refused.
func (e *Enforcer) Usage(k limits.Key) State {
	level, since := e.level(k)
	if k.Name.Monthly() {
		return State{Key: k, Value: e.monthly.used(k, e.monthly.month()), Level: level, SinceMs: since}
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return State{Key: k, Value: e.values[k], Level: level, SinceMs: since}
}

// States are all limits that apply on this node.
func (e *Enforcer) States() (list []State) {
	refused := e.Gates.Refusals()
	for _, s := range e.Gates.Scopes() {
		for n := range limits.NumNames {
			if s.Limits[n] == (limits.Limit{}) {
				continue
			}
			state := e.Usage(limits.Key{Scope: s.ID, Name: n})
			state.Limit, state.Refused = s.Limits[n], refused[s.ID][n]
			list = append(list, state)
		}
	}
	return list
}

// watch measures the limits that are in use, once a second. On the leader it commits each change of a level, which notifies the apps.
func (e *Enforcer) watch(ctx context.Context, now time.Time) {
	values, leads := e.measure(), e.Cluster.Leads()
	var changes []Change
	e.mu.Lock()
	for k, asked := range e.asked {
		if value := int64(math.Round(asked)); value > 0 {
			values[k] = value
		}
	}
	e.values = values
	if leads {
		e.lead()
		for k, rate := range e.leader.Missed(now) {
			if value := int64(math.Round(rate)); value > values[k] {
				values[k] = value
			}
		}
		changes = e.review(now)
	} else {
		e.watches = nil
	}
	e.mu.Unlock()
	for _, c := range changes {
		err := e.Log.Announce(ctx, c)
		if ctx.Err() != nil {
			return
		}
		if err != nil { // measured again in a second
			e.Logger.Warn("the level of a limit was not recorded; retrying", "limit", c.Key, "err", err)
			e.mu.Lock()
			e.watches = nil
			e.mu.Unlock()
			return
		}
	}
}

// measure returns the usage of each limit on what is open, retained or assigned. It omits zeros, so an idle app costs nothing.
func (e *Enforcer) measure() map[limits.Key]int64 {
	values := map[limits.Key]int64{}
	add := func(n limits.Name, app string, value int64) {
		if value == 0 {
			return
		}
		for _, scope := range []limits.Scope{limits.AppScope(app), e.Gates.Account(app)} {
			if k := (limits.Key{Scope: scope, Name: n}); e.Gates.Limit(k) != (limits.Limit{}) {
				values[k] += value
			}
		}
	}
	apps, _ := e.Open()
	for app, now := range apps {
		add(limits.Channels, app, now.Channels)
		add(limits.Connections, app, now.Connections)
	}
	for n := range limits.NumNames {
		var usage map[string]int64
		switch {
		case !e.Gates.InUse(n):
		case n == limits.RetainedBytes:
			usage = e.Retained()
		case n.OfWorkers():
			usage = e.Workers(n)
		}
		for app, value := range usage {
			add(n, app, value)
		}
	}
	return values
}

// review returns the changes of levels. Only a limit that is in use, has refused something or is not calm can change. e.mu is held.
func (e *Enforcer) review(now time.Time) (changes []Change) {
	if e.watches == nil {
		e.restoreWatches()
	}
	maps.DeleteFunc(e.watches, func(k limits.Key, w *limits.Watch) bool { return w.Level == limits.Calm && e.values[k] == 0 })
	keys, refused := slices.AppendSeq(slices.Collect(maps.Keys(e.values)), maps.Keys(e.watches)), e.leader.Refusals()
	for scope, counts := range refused {
		for n, count := range counts {
			if count > 0 {
				keys = append(keys, limits.Key{Scope: scope, Name: limits.Name(n)})
			}
		}
	}
	slices.SortFunc(keys, func(a, b limits.Key) int { return cmp.Or(cmp.Compare(a.Scope, b.Scope), cmp.Compare(a.Name, b.Name)) })
	for _, k := range slices.Compact(keys) {
		s, value, met := e.Gates.Limits(k.Scope), e.values[k], refused[k.Scope][k.Name]
		if s.Limits[k.Name] == (limits.Limit{}) || k.Name.Monthly() {
			continue
		}
		if k.Name.Single() {
			value = int64(met)
		}
		if change := e.look(now, k, s, value, met); change != nil {
			changes = append(changes, *change)
		}
	}
	return changes
}

// restoreWatches begins to watch the limits that are not calm according to the log. e.mu is held.
func (e *Enforcer) restoreWatches() {
	e.watches = map[limits.Key]*limits.Watch{}
	rows, _ := e.Log.Rows(TableLevels)
	for _, row := range rows {
		if k, ok := parseLevelKey(row.Key); ok && !k.Name.Monthly() && len(row.Value) > 0 && limits.Level(row.Value[0]) != limits.Calm {
			e.watches[k] = &limits.Watch{Level: limits.Level(row.Value[0])}
		}
	}
}

// look returns the change of a limit's level, nil if there is none; e.mu is held.
func (e *Enforcer) look(now time.Time, k limits.Key, s limits.ScopeLimits, value int64, met uint64) *Change {
	w := e.watches[k]
	if w != nil && w.Level != limits.Calm {
		if _, ok := e.Log.Row(TableLevels, levelKey(k)); !ok {
			w = nil // the limit was removed, and set again
		}
	}
	if w == nil {
		w = &limits.Watch{}
		w.Level, _ = e.level(k)
		e.watches[k] = w
	}
	was, limit, seen := w.Level, s.Limits[k.Name], value
	switch {
	case k.Name.Single():
		seen, limit = 0, limits.Limit{}
	case k.Name.Rate() && limit.Hard > 0: // a burst after a pause may have more than a second's worth, and nothing is refused
		seen = min(seen, limit.Hard)
	}
	if !w.See(now, limit, seen, met > 0) {
		return nil
	}
	about, _ := json.Marshal(levelRow{SinceMs: now.UnixMilli()})
	c := &Change{Table: TableLevels, Key: levelKey(k), Level: w.Level, About: about}
	e.Logger.Info("the level of a limit has changed", "scope", k.Scope, "limit", k.Name, "level", w.Level, "was", was, "value", value)
	if w.Level < was {
		return c // back to normal: no app is notified
	}
	notice := Notice{Name: k.Name.String(), Scope: k.Scope.Kind(), ID: k.Scope.ID(), Value: value, Threshold: s.Limits[k.Name].Hard, Refused: met}
	if w.Level == limits.Near {
		notice.Threshold = s.Limits[k.Name].Near()
	}
	c.notify(e.Apps(), s, notice)
	return c
}

// notify addresses the change to those of the apps that are in a scope.
func (c *Change) notify(apps []string, s limits.ScopeLimits, notice Notice) {
	text, _ := json.Marshal(notice)
	c.Text = string(text)
	for _, app := range apps {
		if s.Has(app) {
			c.Apps = append(c.Apps, app)
		}
	}
}
