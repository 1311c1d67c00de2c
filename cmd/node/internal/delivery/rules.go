package delivery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"innkeeper/cmd/node/config"
	"innkeeper/cmd/node/internal/apps"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/cmd/node/internal/component"
	"innkeeper/cmd/node/internal/terms"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/auth"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/backend/hook"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/messages"
)

// ruleSource translates the rules of the apps in effect.
type ruleSource struct {
	env     *component.Env
	view    *clusterview.View
	catalog *apps.Catalog

	ignored sync.Map // by cursor, the dispatch.RuleStatus of each rule that stored has omitted because of an error
}

// rulesOf implements rules.Config.RulesOf. It combines the rules of the configuration, those that serve Pusher webhooks, and the stored
// ones. A stored rule replaces another that has its ID.
func (s *ruleSource) rulesOf(id string) (list []dispatch.Rule, retained bool) {
	live := s.env.Live
	file := live.AppIndex()
	app, _ := s.catalog.Authority.App(id)
	list, unread := terms.AppRules(cmp.Or(file[id], &config.App{}), "apps["+id+"]", live.TargetTLS)
	s.logUnread(id, unread)
	webhooks, unread := terms.PusherRules([]terms.DialectApp{terms.PusherAppOf(file, id, app)}, live.TargetTLS)
	s.logUnread(id, unread)
	stored := s.stored(file, &app)
	list = slices.DeleteFunc(append(list, webhooks...), func(r dispatch.Rule) bool {
		return slices.ContainsFunc(stored, func(other dispatch.Rule) bool { return other.ID == r.ID })
	})
	return append(list, stored...), s.retained(file, id)
}

func (s *ruleSource) logUnread(app string, unread error) {
	if unread != nil {
		s.env.Logger.Error("a rule cannot deliver: this node cannot read the rule's files; copy them to this node and send SIGHUP", "app", app, "err", unread)
	}
}

// stored returns the enabled rules of an app in the partition log. It logs and omits those that cannot be served. A disabled app keeps its
// rules, because its targets must learn that its channels are vacated.
func (s *ruleSource) stored(file terms.AppIndex, app *auth.App) (list []dispatch.Rule) {
	whole := terms.Schema{Apps: file}.WithKeys(app)
	for i := range app.Rules {
		one := &app.Rules[i]
		named := func(r config.Rule) bool { return r.ID == one.ID }
		if one.Disabled || s.catalog.Adopts() && slices.ContainsFunc(whole.Rules, named) { // the configuration wins
			s.ignored.Delete(app.ID + "/" + one.ID)
			continue
		}
		made, unread, err := terms.Made(whole, one, s.env.Live.TargetTLS)
		if err != nil {
			s.env.Logger.Error("rule ignored: this node cannot serve it", "app", app.ID, "rule", one.ID, "err", err)
			s.ignored.Store(app.ID+"/"+one.ID, dispatch.RuleStatus{
				App: app.ID, Rule: one.ID, Failing: true, Ignored: true, LastError: "the rule is ignored: " + err.Error(), ErrorTime: s.view.Clock.Now(),
			})
			continue
		}
		s.logUnread(app.ID, unread)
		list = append(list, made)
	}
	return list
}

// unserved reports whether a cursor belongs to a rule that stored omits because of an error.
func (s *ruleSource) unserved(cursor string) bool {
	id, rule, _ := strings.Cut(cursor, "/")
	app, _ := s.catalog.Authority.App(id)
	i := slices.IndexFunc(app.Rules, func(r auth.Rule) bool { return r.ID == rule && !r.Disabled })
	if i < 0 {
		return false
	}
	_, _, err := terms.Made(terms.Schema{Apps: s.env.Live.AppIndex()}.WithKeys(&app), &app.Rules[i], s.env.Live.TargetTLS)
	return err != nil
}

// retained reports whether an app has disappeared from the configuration, and its data is kept. The record of such an app is Configured
// until the leader has noticed that it is missing.
func (s *ruleSource) retained(file terms.AppIndex, id string) bool {
	state := s.catalog.Incarnations.Of(id).State
	stored, ok := s.catalog.Authority.App(id)
	defined := file.Has(id) || ok && (stored.Managed || !stored.Extends)
	return !defined && (state == tenancy.Configured || state == tenancy.Retained)
}

// keepsCursor reports whether the rule of a cursor may be served again, although this node does not serve it now.
func (s *ruleSource) keepsCursor(cursor string) bool {
	app, _, _ := strings.Cut(cursor, "/")
	rules, retained := s.rulesOf(app) // the app may have returned, and its rules are about to be served
	return retained || s.unserved(cursor) || slices.ContainsFunc(rules, func(r dispatch.Rule) bool { return r.Cursor() == cursor && !dispatch.OnEveryNode(r.Source) })
}

// keepsCounts reports whether an app has rules that may be served again, although this node does not serve them now.
func (s *ruleSource) keepsCounts(app string) bool {
	return s.retained(s.env.Live.AppIndex(), app) || len(s.ignoredRules(dispatch.OfApps(app))) > 0
}

// ignoredRules returns the rules that are enabled but still cannot be served, as failing.
func (s *ruleSource) ignoredRules(sel dispatch.Selection) (list []dispatch.RuleStatus) {
	for cursor, value := range s.ignored.Range {
		if status := value.(dispatch.RuleStatus); !sel.Includes(&status) {
			continue
		} else if s.unserved(cursor.(string)) {
			list = append(list, status)
		} else {
			s.ignored.Delete(cursor)
		}
	}
	return list
}

// settled returns when this node serves all rules that were created on any node before the call.
func (s *ruleSource) settled(ctx context.Context) error {
	if err := s.view.Store.ReadIndex(ctx); err != nil {
		return err
	}
	for _, table := range []string{applied.Table, authority.TableApps, tenancy.Table} {
		if version := s.view.Store.Tables().Version(table); version > 0 {
			if err := s.view.Tables.Wait(ctx, table, version); err != nil {
				return err
			}
		}
	}
	return nil
}

// engines passes each rule to the engine for its source. It implements rules.Engines.
type engines struct{ d *Delivery }

func (e engines) Replace(app string, rules []dispatch.Rule) error {
	var events, messages, hooks []dispatch.Rule
	for _, r := range rules {
		switch {
		case dispatch.IsTap(r.Source):
			messages = append(messages, r)
		case r.Source == dispatch.SourceBeforePublish:
			hooks = append(hooks, r)
		default:
			events = append(events, r)
		}
	}
	e.d.Index.set(app, len(rules)+len(e.d.source.ignoredRules(dispatch.OfApps(app))))
	return errors.Join(e.d.Hooks.Replace(app, hooks), e.d.Messages.Replace(app, messages), e.d.Dispatcher.Replace(app, events))
}

// Pause removes the app's event rules, whose cursors ruleSource.keepsCursor protects. Removing rules cannot fail.
func (e engines) Pause(app string) {
	e.d.Index.set(app, 0)
	e.d.Hooks.Replace(app, nil)
	e.d.Messages.Pause(app)
	e.d.Dispatcher.Replace(app, nil)
}

// NodeRules are the rules that every node serves: message, presence and occupancy rules, and before-publish hooks.
type NodeRules struct {
	messages *messages.Engine
	hooks    *hook.Set
	source   *ruleSource
}

// NodeRules returns the rules that every node serves.
func (d *Delivery) NodeRules() NodeRules { return NodeRules{d.Messages, d.Hooks, d.source} }

// Select returns the status of some of the rules.
func (n NodeRules) Select(sel dispatch.Selection) []dispatch.RuleStatus {
	return slices.Concat(n.messages.Select(sel), n.hooks.Select(sel), n.source.ignoredRules(sel))
}

func (n NodeRules) Retry(app, id string) bool {
	return n.messages.Retry(app, id) || n.hooks.Probe(app, id) != nil
}

func (n NodeRules) Probe(app, id string) *dispatch.Probe {
	if p := n.messages.Probe(app, id); p != nil {
		return p
	}
	return n.hooks.Probe(app, id)
}
