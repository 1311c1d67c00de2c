// Package rules supplies a node's dispatcher and taps with the integration rules of all apps: those of the configuration and
// those made at run time, as they change. It also brings what rules and channels go through to the apps' metachannels.
//
//   - rules.go: which rules are served.
//   - lifecycle.go: openings and closings of channels, and failing rules, on metachannels.
package rules

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
)

// Dispatcher serves the rules about events in the log.
type Dispatcher interface {
	Put(dispatch.Rule) error
	Remove(app, id string)
}

// Config is what a Set is made of.
type Config struct {
	// Dispatcher is called once Begin was.
	Dispatcher func() Dispatcher
	// Taps serve the rules about messages, presence and occupancy.
	Taps interface{ Set([]dispatch.Rule) error }
	// Configured are the rules of the configuration.
	Configured func() []dispatch.Rule
	// Made are the rules of an app in the log that are on and can be served.
	Made      func(*auth.App) []dispatch.Rule
	Lifecycle *Lifecycle
	Logger    *slog.Logger
}

// Set is what rules a node serves. It is safe for concurrent use after Begin.
type Set struct {
	c       Config
	feeding atomic.Bool // the rule of Lifecycle is served

	changing   sync.Mutex // held by Apply and Reload
	configured []ruleName // of the configuration, those that the dispatcher serves, without the rule of Lifecycle

	configuredTaps []dispatch.Rule
	storedTaps     map[string][]dispatch.Rule // by app in the log
}

type ruleName struct{ app, id string }

func namesOf(rules []dispatch.Rule) (names []ruleName) {
	for i := range rules {
		if r := &rules[i]; r.Deliver == nil { // apps in the log may need the feed even if the configuration does not
			names = append(names, ruleName{r.App, r.ID})
		}
	}
	return names
}

// New makes a Set.
func New(c Config) *Set { return &Set{c: c, storedTaps: map[string][]dispatch.Rule{}} }

// Begin has the taps serve the rules of the configuration, and returns those that the dispatcher begins with.
func (s *Set) Begin() (events []dispatch.Rule, err error) {
	configured := s.c.Configured()
	if s.c.Lifecycle.configured() {
		configured = append(configured, s.c.Lifecycle.Feed())
		s.feeding.Store(true)
	}
	taps, events := split(configured)
	s.configured, s.configuredTaps = namesOf(events), taps
	return events, s.c.Taps.Set(taps)
}

// Reload serves the rules that the configuration has now. A rule that is gone loses its cursor, as after a restart.
func (s *Set) Reload(stored func() map[string]auth.App) (err error) {
	s.changing.Lock()
	defer s.changing.Unlock()
	configured := s.c.Configured()
	if s.c.Lifecycle.configured() {
		configured = append(configured, s.c.Lifecycle.Feed())
	}
	taps, events := split(configured)
	there := map[ruleName]bool{}
	for _, r := range events {
		there[ruleName{r.App, r.ID}] = true
		if r.Deliver != nil && s.feeding.Swap(true) {
			continue
		}
		err = errors.Join(err, s.c.Dispatcher().Put(r))
	}
	for _, name := range s.configured {
		if !there[name] {
			s.c.Dispatcher().Remove(name.app, name.id)
		}
	}
	s.configured, s.configuredTaps = namesOf(events), taps
	clear(s.storedTaps)
	for id, app := range stored() {
		taps, made := split(s.c.Made(&app)) // keys of the configuration may sign them
		s.storeTaps(id, taps)
		for _, r := range made {
			err = errors.Join(err, s.c.Dispatcher().Put(r))
		}
	}
	s.setTaps()
	return err
}

// split separates the rules that taps serve from those of the dispatcher.
func split(rules []dispatch.Rule) (taps, events []dispatch.Rule) {
	for _, r := range rules {
		if dispatch.OnEveryNode(r.Source) {
			taps = append(taps, r)
		} else {
			events = append(events, r)
		}
	}
	return taps, events
}

// Apply serves what has changed between two states of apps in the log. Both maps may omit the apps that have not changed. It reports
// whether a rule has changed that needs channels to record or report something.
func (s *Set) Apply(before, now map[string]auth.App) (affectsChannels bool) {
	s.changing.Lock()
	defer s.changing.Unlock()
	tapped := false
	for id := range union(before, now) {
		was, is := before[id], now[id]
		if sameRules(&was, &is) {
			continue
		}
		rulesBefore, rulesNow := s.c.Made(&was), s.c.Made(&is)
		affectsChannels = affectsChannels || slices.ContainsFunc(rulesBefore, needsChannels) || slices.ContainsFunc(rulesNow, needsChannels)
		tapsNow, events := split(rulesNow)
		s.storeTaps(id, tapsNow)
		there := map[string]bool{} // with the dispatcher
		for _, r := range events {
			there[r.ID] = true
			if err := s.c.Dispatcher().Put(r); err != nil {
				s.c.Logger.Error("a rule cannot be served", "app", r.App, "rule", r.ID, "err", err)
			}
		}
		tapsBefore, events := split(rulesBefore)
		for _, r := range append(events, tapsBefore...) {
			if !there[r.ID] {
				s.c.Dispatcher().Remove(r.App, r.ID)
			}
		}
		tapped = tapped || len(tapsNow) > 0 || len(tapsBefore) > 0
	}
	if tapped {
		s.setTaps()
	}
	if !s.feeding.Load() && anyLifecycle(now) {
		if err := s.c.Dispatcher().Put(s.c.Lifecycle.Feed()); err != nil {
			s.c.Logger.Error("lifecycle events cannot be announced", "err", err)
			return affectsChannels
		}
		s.feeding.Store(true)
	}
	return affectsChannels
}

// needsChannels is false for the sources whose events the log records in any case.
func needsChannels(r dispatch.Rule) bool {
	return r.Source != dispatch.SourceChannelState && r.Source != dispatch.SourceLimits
}

func (s *Set) storeTaps(app string, taps []dispatch.Rule) {
	if len(taps) == 0 {
		delete(s.storedTaps, app)
	} else {
		s.storedTaps[app] = taps
	}
}

// setTaps has the taps serve all rules that are theirs, of the configuration and of the log.
func (s *Set) setTaps() {
	taps := slices.Clone(s.configuredTaps)
	for _, own := range s.storedTaps {
		taps = append(taps, own...)
	}
	if err := s.c.Taps.Set(taps); err != nil {
		s.c.Logger.Error("some message, presence or occupancy rules could not be activated", "err", err)
	}
}

func union(a, b map[string]auth.App) map[string]bool {
	ids := make(map[string]bool, len(a)+len(b))
	for id := range a {
		ids[id] = true
	}
	for id := range b {
		ids[id] = true
	}
	return ids
}

// sameRules reports whether two states of an app have the same rules, and the same keys, which may sign them.
func sameRules(a, b *auth.App) bool {
	if len(a.Rules) != len(b.Rules) || len(a.Keys) != len(b.Keys) {
		return false
	}
	for i := range a.Rules {
		x, y := &a.Rules[i], &b.Rules[i]
		if x.ID != y.ID || x.Disabled != y.Disabled || !bytes.Equal(x.Config, y.Config) {
			return false
		}
	}
	for i := range a.Keys {
		if a.Keys[i].ID != b.Keys[i].ID || a.Keys[i].Secret != b.Keys[i].Secret {
			return false
		}
	}
	return true
}

func anyLifecycle(apps map[string]auth.App) bool {
	for id := range apps {
		if app := apps[id]; HasLifecycle(&app) {
			return true
		}
	}
	return false
}

// HasLifecycle reports whether an app has a rule about openings and closings that is on.
func HasLifecycle(app *auth.App) bool {
	for i := range app.Rules {
		if r := &app.Rules[i]; !r.Disabled && bytes.Contains(r.Config, []byte(`"`+dispatch.SourceChannelLifecycle+`"`)) {
			return true
		}
	}
	return false
}
