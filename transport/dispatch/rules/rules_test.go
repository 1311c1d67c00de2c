package rules_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/rules"
)

// node has what a Set and a Lifecycle need of one.
type node struct {
	served     map[string]string // by app
	calls      int               // of Replace
	configured []dispatch.Rule
	retained   bool
	apps       map[string]auth.App

	mu        sync.Mutex
	published []string
	fail      error
}

func (n *node) Replace(app string, list []dispatch.Rule) error {
	n.served[app] = ""
	for _, r := range list {
		n.served[app] += r.ID + ":" + strings.TrimPrefix(r.Source, "channel.") + ";"
	}
	if len(list) == 0 {
		delete(n.served, app)
	}
	n.calls++
	return nil
}

func (n *node) Pause(app string) { n.served[app] = "paused" }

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
	n := &node{served: map[string]string{}, configured: configured}
	l := &rules.Lifecycle{
		Configured: map[string]bool{"demo": false}, Apps: func() map[string]auth.App { return n.apps },
		App: func(id string) (auth.App, bool) {
			app, ok := n.apps[id]
			return app, ok
		},
		Gateway: func() rules.Gateway { return n }, Site: func() string { return "site" },
	}
	return n, rules.New(rules.Config{
		Engines: n, Retained: func(string) bool { return n.retained }, Lifecycle: l, Logger: slog.New(slog.DiscardHandler),
		Configured: func() []dispatch.Rule { return n.configured },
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

func (n *node) expect(t *testing.T, want string) {
	t.Helper()
	if got := fmt.Sprint(n.served); got != want {
		t.Errorf("the engines serve %s, want %s", got, want)
	}
}

func (n *node) reload(t *testing.T, set *rules.Set) {
	t.Helper()
	if err := set.Reload(func() map[string]auth.App { return n.apps }); err != nil {
		t.Fatal(err)
	}
}

func TestRulesFollowTheLog(t *testing.T) {
	n, set, _ := start(dispatch.Rule{ID: "said", App: "demo", Source: "channel.message"})
	n.reload(t, set)
	n.expect(t, "map[demo:said:message;]")
	made := func(list ...auth.Rule) map[string]auth.App {
		return map[string]auth.App{"shop": {ID: "shop", Rules: list}}
	}
	rule := func(id, source string) auth.Rule {
		return auth.Rule{ID: id, Config: json.RawMessage(`{"source":"` + source + `"}`)}
	}
	off := rule("two", "channel.message")
	off.Disabled = true
	for _, s := range []struct {
		apps  map[string]auth.App
		want  string
		calls int // only for the app that has changed, and once for the feed
	}{
		{made(rule("one", "channel.state"), rule("two", "channel.message")), "map[demo:said:message; shop:one:state;two:message;]", 1},
		{made(rule("one", "channel.message"), off), "map[demo:said:message; shop:one:message;]", 1},
		{made(rule("one", "channel.lifecycle")), "map[:[meta]channel.lifecycle:lifecycle; demo:said:message; shop:one:lifecycle;]", 2},
		{nil, "map[:[meta]channel.lifecycle:lifecycle; demo:said:message;]", 1},
	} {
		before := n.apps
		n.apps, n.calls = s.apps, 0
		set.Apply(before, n.apps)
		n.expect(t, s.want)
		if n.calls != s.calls {
			t.Errorf("%s took %d calls, want %d", s.want, n.calls, s.calls)
		}
	}
}

func TestRulesOfARetainedAppArePaused(t *testing.T) {
	rule := dispatch.Rule{ID: "said", App: "demo", Source: "channel.message"}
	n, set, _ := start(rule)
	n.reload(t, set)
	for _, returns := range []bool{true, false} {
		n.configured, n.retained = nil, true
		n.reload(t, set)
		set.Release([]string{"demo"})
		n.expect(t, "map[demo:paused]")
		n.retained = false
		if returns {
			n.configured = []dispatch.Rule{rule}
			set.Release([]string{"demo"}) // its record can change first, and must not discard the queues
			n.expect(t, "map[demo:said:message;]")
			n.reload(t, set)
			n.expect(t, "map[demo:said:message;]")
		}
	}
	set.Release([]string{"demo"})
	n.expect(t, "map[]")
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
	l.ReportRule("demo", "hook", errors.New("503"))
	l.ReportRule("demo", "hook", nil)
	l.ReportRule("", "hook", nil)
	if want := []string{"demo log rule.failed", "demo log rule.recovered"}; !slices.Equal(n.published, want) {
		t.Errorf("published %q, want %q", n.published, want)
	}
}
