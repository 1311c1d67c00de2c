package enforcer

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"time"

	"innkeeper/transport/limits"
	"innkeeper/transport/meter"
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

// watch measures all limits, once a second. On the leader it commits each change of a level, which notifies the apps.
func (e *Enforcer) watch(ctx context.Context, now time.Time) {
	apps, _ := e.Open()
	leads := e.Cluster.Leads()
	var changes []Change
	e.mu.Lock()
	if leads {
		e.lead()
	} else {
		e.watches = nil
	}
	values := map[limits.Key]int64{}
	refused := map[limits.Scope][limits.NumNames]uint64{}
	if leads {
		refused = e.leader.Refusals()
	}
	for _, s := range e.Gates.Scopes() {
		for n := range limits.NumNames {
			if s.Limits[n] == (limits.Limit{}) || n.Monthly() {
				continue
			}
			k := limits.Key{Scope: s.ID, Name: n}
			met := refused[s.ID][n]
			value := e.value(k, apps, met, s.Has)
			if !n.Single() { // of those the leader alone knows how often they refused
				values[k] = value
			}
			if leads {
				if change := e.look(now, k, s, value, met); change != nil {
					changes = append(changes, *change)
				}
			}
		}
	}
	e.values = values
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

// value is what a limit is compared with; met is how often it refused. e.mu is held.
func (e *Enforcer) value(k limits.Key, apps map[string]meter.Now, met uint64, has func(string) bool) (value int64) {
	add := func(now meter.Now) {
		if k.Name == limits.Channels {
			value += now.Channels
		} else {
			value += now.Connections
		}
	}
	app, one := k.Scope.App()
	switch {
	case k.Name.AtOnce() && one:
		add(apps[app])
	case k.Name.AtOnce():
		for app, now := range apps {
			if has(app) {
				add(now)
			}
		}
	case k.Name == limits.RetainedBytes && one:
		value = e.Retained()[app]
	case k.Name == limits.RetainedBytes:
		for app, bytes := range e.Retained() {
			if has(app) {
				value += bytes
			}
		}
	case k.Name.OfWorkers():
		value = e.Workers(k.Name, has)
	case k.Name.Rate():
		value = int64(math.Round(e.asked[k]))
	case k.Name.Single():
		value = int64(met)
	}
	return value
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
		if e.watches == nil {
			e.watches = map[limits.Key]*limits.Watch{}
		}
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
