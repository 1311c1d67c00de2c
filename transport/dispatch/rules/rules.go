// Package rules supplies a node's delivery engines with the rules of all apps: those of the configuration and those created at run time, as
// they change. It also publishes the lifecycle of channels and the failures of rules on the apps' metachannels.
//
//   - rules.go: which rules are served.
//   - lifecycle.go: the metachannels.
package rules

import (
	"bytes"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
)

// Engines serve the rules of all sources. Calls do not overlap.
type Engines interface {
	// Replace sets all rules of an app.
	Replace(app string, rules []dispatch.Rule) error
	// Pause stops the rules of an app until the next Replace, and keeps their undelivered events.
	Pause(app string)
}

// Config holds the dependencies of a Set.
type Config struct {
	Engines Engines
	// Configured returns the rules of the configuration.
	Configured func() []dispatch.Rule
	// Made returns the rules of an app in the log that are enabled and can be served.
	Made func(*auth.App) []dispatch.Rule
	// Retained reports whether an app has disappeared from the configuration, and its data is kept.
	Retained  func(app string) bool
	Lifecycle *Lifecycle
	Logger    *slog.Logger
}

// Set holds the rules that a node serves, by app. It is safe for concurrent use.
type Set struct {
	c Config

	mu                 sync.Mutex
	configured, stored map[string][]dispatch.Rule
	paused             map[string]bool
	feeding            bool // the rule of Lifecycle is served
}

// New returns a Set that serves no rules before the first Reload.
func New(c Config) *Set {
	return &Set{c: c, configured: map[string][]dispatch.Rule{}, stored: map[string][]dispatch.Rule{}, paused: map[string]bool{}}
}

// Reload serves the current rules of the configuration, and those of the stored apps, which keys of the configuration may sign.
func (s *Set) Reload(stored func() map[string]auth.App) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := slices.Concat(slices.Collect(maps.Keys(s.configured)), slices.Collect(maps.Keys(s.stored)), slices.Collect(maps.Keys(s.paused)))
	clear(s.configured)
	clear(s.stored)
	var apps []string // in the order of the configuration, which the status shows
	for app, rules := range dispatch.ByApp(s.c.Configured()) {
		apps, s.configured[app] = append(apps, app), rules
	}
	for id, app := range stored() {
		if rules := s.c.Made(&app); len(rules) > 0 {
			apps, s.stored[id] = append(apps, id), rules
		}
	}
	done := map[string]bool{}
	for _, app := range append(apps, before...) {
		if !done[app] {
			done[app], err = true, errors.Join(err, s.serve(app))
		}
	}
	return errors.Join(err, s.feed(s.c.Lifecycle.configured()))
}

// Apply serves what has changed between two states of apps in the log. Both maps may omit the apps that have not changed. It reports
// whether a rule has changed that needs channels to record or report something.
func (s *Set) Apply(before, now map[string]auth.App) (affectsChannels bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.feed(!s.feeding && anyLifecycle(now))
	for id := range union(before, now) {
		was, is := before[id], now[id]
		if sameRules(&was, &is) && !s.paused[id] {
			continue
		}
		rulesBefore, rulesNow := s.c.Made(&was), s.c.Made(&is)
		affectsChannels = affectsChannels || s.paused[id] || slices.ContainsFunc(slices.Concat(rulesBefore, rulesNow), needsChannels)
		if len(rulesBefore)+len(rulesNow)+len(s.stored[id]) == 0 && !s.paused[id] {
			continue
		}
		s.stored[id] = rulesNow
		if len(rulesNow) == 0 {
			delete(s.stored, id)
		}
		err = errors.Join(err, s.serve(id))
	}
	if err != nil {
		s.c.Logger.Error("some rules could not be activated", "err", err)
	}
	return affectsChannels
}

// Release discards the paused rules of those among some apps that are no longer retained.
func (s *Set) Release(apps []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, app := range apps {
		if s.paused[app] {
			s.serve(app) // it has no rules that could be invalid
		}
	}
}

// serve passes the rules of an app to the engines. A stored rule replaces one of the configuration that has its ID.
func (s *Set) serve(app string) error {
	retained := s.c.Retained(app)
	if s.paused[app] && !retained { // the app may have returned to a configuration that Reload has not seen yet
		s.configured[app] = slices.DeleteFunc(slices.Clone(s.c.Configured()), func(r dispatch.Rule) bool { return r.App != app })
	}
	rules := slices.DeleteFunc(slices.Clone(s.configured[app]), func(r dispatch.Rule) bool {
		return slices.ContainsFunc(s.stored[app], func(other dispatch.Rule) bool { return other.ID == r.ID })
	})
	rules = append(rules, s.stored[app]...)
	if len(rules) == 0 && retained {
		s.paused[app] = true
		s.c.Engines.Pause(app)
		return nil
	}
	delete(s.paused, app)
	return s.c.Engines.Replace(app, rules)
}

// feed starts the rule of Lifecycle when it is first needed. It never stops, because apps in the log may need it later.
func (s *Set) feed(needed bool) error {
	if s.feeding || !needed {
		return nil
	}
	err := s.c.Engines.Replace(dispatch.AllApps, []dispatch.Rule{s.c.Lifecycle.Feed()})
	s.feeding = err == nil
	return err
}

// needsChannels is false for the sources whose events the log records in any case.
func needsChannels(r dispatch.Rule) bool {
	return r.Source != dispatch.SourceChannelState && r.Source != dispatch.SourceLimits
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
