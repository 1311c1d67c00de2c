package rules_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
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
		Of: func(id string) bool {
			return slices.ContainsFunc(n.apps[id].Rules, func(r auth.Rule) bool { return !r.Disabled && bytes.Contains(r.Config, []byte("channel.lifecycle")) })
		},
		Gateway: func() rules.Gateway { return n }, Site: func() string { return "site" },
	}
	return n, rules.New(rules.Config{
		Engines: n, Lifecycle: l,
		RulesOf: func(id string) (list []dispatch.Rule, retained bool) {
			if id == "demo" {
				list = n.configured
			}
			for _, r := range n.apps[id].Rules {
				var kept struct{ Source string }
				if json.Unmarshal(r.Config, &kept) == nil && !r.Disabled {
					list = append(list, dispatch.Rule{ID: r.ID, App: id, Source: kept.Source})
				}
			}
			return list, n.retained
		},
	}), l
}

func (n *node) expect(t *testing.T, want string) {
	t.Helper()
	if got := fmt.Sprint(n.served); got != want {
		t.Errorf("the engines serve %s, want %s", got, want)
	}
}

// update reports whether the app's channels are affected.
func update(t *testing.T, set *rules.Set, app string) bool {
	t.Helper()
	affected, err := set.Update([]string{app})
	if err != nil {
		t.Fatal(err)
	}
	return len(affected) > 0
}

func TestRulesFollowTheLog(t *testing.T) {
	n, set, _ := start(dispatch.Rule{ID: "said", App: "demo", Source: "channel.message"})
	update(t, set, "demo")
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
		n.apps, n.calls = s.apps, 0
		update(t, set, "shop")
		n.expect(t, s.want)
		if n.calls != s.calls {
			t.Errorf("%s took %d calls, want %d", s.want, n.calls, s.calls)
		}
	}
}

func TestRulesOfARetainedAppArePaused(t *testing.T) {
	rule := dispatch.Rule{ID: "said", App: "demo", Source: "channel.message"}
	n, set, _ := start(rule)
	if !update(t, set, "demo") || update(t, set, "demo") {
		t.Error("channels must be affected by a new message rule, and not by an unchanged one")
	}
	for _, c := range []struct {
		next []dispatch.Rule
		want string
	}{{[]dispatch.Rule{rule}, "map[demo:said:message;]"}, {nil, "map[]"}} {
		n.configured, n.retained = nil, true
		update(t, set, "demo")
		n.expect(t, "map[demo:paused]")
		n.configured, n.retained = c.next, false
		if !update(t, set, "demo") {
			t.Error("the end of a pause does not affect channels")
		}
		n.expect(t, c.want)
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
	l.ReportRule("demo", "hook", errors.New("503"))
	l.ReportRule("demo", "hook", nil)
	l.ReportRule("", "hook", nil)
	if want := []string{"demo log rule.failed", "demo log rule.recovered"}; !slices.Equal(n.published, want) {
		t.Errorf("published %q, want %q", n.published, want)
	}
}
