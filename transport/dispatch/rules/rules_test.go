package rules_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/rules"
)

// node has what a Set and a Lifecycle need of one.
type node struct {
	dispatcher, taps []string // ids of rules
	apps             map[string]auth.App

	mu        sync.Mutex
	published []string
	fail      error
}

func (n *node) Put(r dispatch.Rule) error {
	n.Remove(r.App, r.ID)
	n.dispatcher = append(n.dispatcher, r.ID)
	return nil
}

func (n *node) Remove(_, id string) {
	n.dispatcher = slices.DeleteFunc(n.dispatcher, func(one string) bool { return one == id })
}

func (n *node) Set(list []dispatch.Rule) error {
	n.taps = nil
	for _, r := range list {
		n.taps = append(n.taps, r.ID)
	}
	return nil
}

func (n *node) QueryRegion(context.Context, string, string, string) (r frame.QueryResult, err error) {
	return r, n.fail
}

func (n *node) PublishMeta(_ context.Context, app, meta, event, id string, _ any) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.published = append(n.published, app+" "+meta+" "+event+" "+id)
	return nil
}

func (n *node) Announce(app, meta, event string, _ any) {
	n.published = append(n.published, app+" "+meta+" "+event)
}

// start makes the rules of a node whose configuration has the rules given, all of the app demo.
func start(configured ...dispatch.Rule) (*node, *rules.Set, *rules.Lifecycle) {
	n := &node{}
	l := &rules.Lifecycle{
		Configured: map[string]bool{"demo": false}, Apps: func() map[string]auth.App { return n.apps },
		App: func(id string) (auth.App, bool) {
			app, ok := n.apps[id]
			return app, ok
		},
		Gateway: func() rules.Gateway { return n }, Site: func() string { return "site" },
	}
	return n, rules.New(rules.Config{
		Dispatcher: func() rules.Dispatcher { return n }, Taps: n, Lifecycle: l, Logger: slog.New(slog.DiscardHandler),
		Configured: func() []dispatch.Rule { return configured },
		Made: func(app *auth.App) (list []dispatch.Rule) {
			for _, r := range app.Rules {
				var kept struct{ Source string }
				if json.Unmarshal(r.Config, &kept) == nil && !r.Disabled {
					list = append(list, dispatch.Rule{ID: r.ID, App: app.ID, Source: kept.Source})
				}
			}
			return list
		},
	}), l
}

func TestRulesFollowTheLog(t *testing.T) {
	n, set, _ := start(dispatch.Rule{ID: "state", Source: "channel.state"}, dispatch.Rule{ID: "said", Source: "channel.message"})
	events, err := set.Begin()
	if err != nil || len(events) != 1 || events[0].ID != "state" || !slices.Equal(n.taps, []string{"said"}) {
		t.Fatalf("begins with %+v and the taps %q: %v", events, n.taps, err)
	}
	made := func(list ...auth.Rule) map[string]auth.App {
		return map[string]auth.App{"shop": {ID: "shop", Rules: list}}
	}
	rule := func(id, source string) auth.Rule {
		return auth.Rule{ID: id, Config: json.RawMessage(`{"source":"` + source + `"}`)}
	}
	off := rule("two", "channel.message")
	off.Disabled = true
	states := []struct {
		apps             map[string]auth.App
		dispatcher, taps []string
	}{
		{made(rule("one", "channel.state"), rule("two", "channel.message")), []string{"one"}, []string{"said", "two"}},
		{made(rule("one", "channel.message"), off), nil, []string{"said", "one"}},
		{made(rule("one", "channel.lifecycle")), []string{"one", "[meta]channel.lifecycle"}, []string{"said"}},
		{nil, []string{"[meta]channel.lifecycle"}, []string{"said"}},
	}
	for i, s := range states {
		before := n.apps
		n.apps = s.apps
		set.Apply(before, n.apps)
		if !slices.Equal(n.dispatcher, s.dispatcher) || !slices.Equal(n.taps, s.taps) {
			t.Errorf("state %d: the dispatcher has %q and the taps %q, want %q and %q", i, n.dispatcher, n.taps, s.dispatcher, s.taps)
		}
	}
}

func TestLifecycleOnMetachannels(t *testing.T) {
	n, _, l := start()
	n.apps = map[string]auth.App{"shop": {ID: "shop", Rules: []auth.Rule{{ID: "r", Config: json.RawMessage(`{"source":"channel.lifecycle"}`)}}}}
	batch := []dispatch.Event{
		{App: "shop", Channel: "a", Kind: dispatch.Opened, ID: "1"}, {App: "demo", Channel: "a", Kind: dispatch.Opened, ID: "2"},
		{App: "shop", Channel: "a", Kind: dispatch.Closed, ID: "3"},
	}
	deliver := l.Feed().Deliver
	if err := deliver(t.Context(), batch); err != nil {
		t.Fatal(err)
	}
	want := []string{"shop channel.lifecycle channel.opened 1", "shop channel.lifecycle channel.closed 3"}
	if !slices.Equal(n.published, want) {
		t.Errorf("published %q, want %q", n.published, want)
	}
	n.fail = errors.New("no owner")
	if err := deliver(t.Context(), batch); !errors.Is(err, n.fail) {
		t.Errorf("a batch that could not be published: %v", err)
	}
}

func TestFailingRulesAreReported(t *testing.T) {
	n, _, l := start()
	l.Complain("demo", "hook", errors.New("503"))
	l.Complain("demo", "hook", nil)
	l.Complain("", "hook", nil)
	if want := []string{"demo log rule.failed", "demo log rule.recovered"}; !slices.Equal(n.published, want) {
		t.Errorf("published %q, want %q", n.published, want)
	}
}
