package quota_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"innkeeper/channel/frame"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/limits"
)

// log is a partition log in memory that keeps the notifications as well.
type log struct {
	*tablestest.Log
	mu      sync.Mutex
	changes []quota.Change
}

func (l *log) Announce(ctx context.Context, c quota.Change) error {
	l.mu.Lock()
	l.changes = append(l.changes, c)
	l.mu.Unlock()
	_, err := l.Put(ctx, tables.Put{Table: c.Table, Key: c.Key, Value: append([]byte{byte(c.Level)}, c.About...)})
	return err
}

// nodes are the nodes of a cluster; the first one leads.
type nodes struct {
	log     *log
	list    []*node
	perByte time.Duration // how long the leader takes for a report
}

type node struct {
	*quota.Enforcer
	of     *nodes
	self   tables.Member
	open   atomic.Int64 // channels of the app shop
	spread []string     // tables
	stall  atomic.Int64 // how long the next measurement takes
}

func (n *node) Self() tables.Member { return n.self }
func (n *node) Leader() string      { return n.of.list[0].self.Node }
func (n *node) Leads() bool         { return n == n.of.list[0] }
func (n *node) Term() uint64        { return 1 }
func (n *node) Members() (list []tables.Member) {
	for _, x := range n.of.list {
		list = append(list, x.self)
	}
	return list
}

// start makes count nodes on which each app belongs to the account acme.
func start(count int, newApps string) *nodes {
	all := &nodes{log: &log{Log: tablestest.New()}}
	for i := range count {
		name := string(rune('a' + i))
		n := &node{of: all, self: tables.Member{Node: name, Boot: name + "-boot"}}
		n.Enforcer = quota.New(quota.Config{
			Log: all.log, Cluster: n,
			AskLeader: func(ctx context.Context, leader string, request []byte) ([]byte, error) {
				select {
				case <-time.After(time.Duration(len(request)) * all.perByte):
				case <-ctx.Done():
					return nil, ctx.Err()
				}
				if leader != all.list[0].self.Node {
					return nil, errors.New("no such node")
				}
				return all.list[0].Answer(n.self.Boot, request)
			},
			Spread: func(_ context.Context, table string, _ uint64) error {
				n.spread = append(n.spread, table)
				return nil
			},
			ChannelsOf: func(app string) int64 {
				if app == "shop" {
					return n.open.Load()
				}
				return 0
			},
			ConnectionsOf: func(string) int64 { return 0 },
			TakeCounted:   func() []string { return nil },
			Open: func() (map[string]meter.Now, bool) {
				time.Sleep(time.Duration(n.stall.Swap(0)))
				sum := int64(0)
				for _, x := range all.list {
					sum += x.open.Load()
				}
				return map[string]meter.Now{"shop": {Channels: sum}}, true
			},
			OpenChannels: func(app string) (sum int64, whole bool) {
				for _, x := range all.list {
					sum += x.ChannelsOf(app)
				}
				return sum, true
			},
			AccountOf: func(string) string { return "acme" },
			AppsOf:    func(string) iter.Seq[string] { return slices.Values([]string{"other", "shop"}) },
			NewApps: func() (set limits.Entry, err error) {
				return set, json.Unmarshal([]byte(newApps), &set)
			},
			Changed: func() {}, ChannelLimitsChanged: func([]string) {}, Logger: slog.New(slog.DiscardHandler),
		})
		all.list = append(all.list, n)
	}
	return all
}

// set writes the limits of a scope and applies them everywhere.
func (all *nodes) set(t *testing.T, scope limits.Scope, set string) {
	t.Helper()
	if _, err := all.log.Put(t.Context(), tables.Put{Table: quota.Table, Key: string(scope), Value: []byte(set)}); err != nil {
		t.Fatal(err)
	}
	for _, n := range all.list {
		n.Update(all.log.All(quota.Table))
	}
}

// ask opens a channel if it may, and returns the answer.
func (n *node) ask(app string) frame.Refusal {
	answer := make(chan frame.Refusal, 1)
	n.Ask(app, func(r frame.Refusal) { answer <- r })
	r := <-answer
	if r == frame.Accepted {
		n.Settle(app, func() {
			if app == "shop" {
				n.open.Add(1)
			}
		})
	}
	return r
}

// A limit holds for the cluster, whichever node a channel is opened on; its app is notified once of each level, and anew when the
// limit was removed and set again.
func TestChannelsOfTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(2, `{}`)
		all.set(t, limits.AppScope("shop"), `{"channels":{"hard":3}}`)
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range all.list {
			running.Go(func() { n.Run(ctx) })
		}
		var got []frame.Refusal
		for i := range 4 {
			got = append(got, all.list[i%2].ask("shop"))
			if i == 2 {
				time.Sleep(2 * time.Second) // usage is measured each second, and a level between two measurements is skipped
			}
		}
		if want := []frame.Refusal{frame.Accepted, frame.Accepted, frame.Accepted, frame.TooManyChannels}; !slices.Equal(got, want) {
			t.Errorf("answers are %v, want %v", got, want)
		}
		if r := all.list[1].ask("other"); r != frame.Accepted {
			t.Errorf("an app without limits is refused: %v", r)
		}
		time.Sleep(3 * time.Second)
		key := limits.Key{Scope: limits.AppScope("shop"), Name: limits.Channels}
		if u := all.list[1].Usage(key); u.Value != 3 || u.Level != limits.Exceeded || u.SinceMs == 0 {
			t.Errorf("usage is %+v, want 3 and exceeded", u)
		}
		synctest.Wait() // nobody looks at the limits while they change
		all.set(t, key.Scope, `{}`)
		if err := quota.ForgetLevels(ctx, all.log, key.Scope, limits.Set{}); err != nil {
			t.Error(err)
		}
		all.set(t, key.Scope, `{"channels":{"hard":2}}`)
		time.Sleep(3 * time.Second)
		end()
		running.Wait()
		var levels []limits.Level
		for _, c := range all.log.changes {
			if levels = append(levels, c.Level); !slices.Equal(c.Apps, []string{"shop"}) {
				t.Errorf("%s notifies %q, want shop", c.Text, c.Apps)
			}
		}
		if !slices.Equal(levels, []limits.Level{limits.Approaching, limits.Exceeded, limits.Exceeded}) {
			t.Errorf("notified of the levels %v, want approaching and exceeded, and exceeded again", levels)
		}
		if err := all.list[0].UnlimitApp(t.Context(), "shop"); err != nil || all.list[1].Usage(key).Level != limits.Normal {
			t.Errorf("the level of an app that was deleted is left, %v", err)
		}
		refused := map[string]uint64{}
		all.list[1].RefusedChannels(func(app string, n uint64) { refused[app] = n })
		if len(refused) != 1 || refused["shop"] != 1 {
			t.Errorf("refused channels are %v, want 1 of shop", refused)
		}
	})
}

// An app that is created gets the limits of new apps, unless an operator has set some.
func TestLimitNewApp(t *testing.T) {
	all := start(1, `{"channels":{"hard":7}}`)
	all.set(t, limits.AppScope("set"), `{"channels":{"hard":1}}`)
	for app, hard := range map[string]int64{"set": 1, "new": 7} {
		if err := all.list[0].LimitNewApp(t.Context(), app); err != nil {
			t.Fatal(err)
		}
		if set, _, err := all.list[0].Read(limits.AppScope(app)); err != nil || set[limits.Channels].Hard != hard {
			t.Errorf("app %s: %v %v, want %d channels", app, set[limits.Channels], err, hard)
		}
	}
	if !slices.Equal(all.list[0].spread, []string{quota.Table}) {
		t.Errorf("spread %q, want the new row only", all.list[0].spread)
	}
	if err := all.list[0].UnlimitApp(t.Context(), "new"); err != nil || slices.Contains(all.list[0].Scopes(), limits.AppScope("new")) {
		t.Errorf("an app that was deleted has limits, %v", err)
	}
	all.log.Fail = func(string, string) error { return &tables.Unavailable{Err: errors.New("no leader")} }
	if err := all.list[0].LimitNewApp(t.Context(), "third"); err == nil {
		t.Error("a write that failed was reported as done")
	}
}

// A refusal must count once. Otherwise the level would stay exceeded until the node restarts.
func TestLevelRecoversAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, key := start(2, `{}`), limits.Key{Scope: limits.AppScope("shop"), Name: limits.MessageSize}
		all.set(t, key.Scope, `{"messageSize":{"hard":2048}}`)
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range all.list {
			running.Go(func() { n.Run(ctx) })
		}
		time.Sleep(2 * time.Second)
		all.list[1].Limiters.Of("shop").TooLarge()
		for _, want := range []limits.Level{limits.Exceeded, limits.Normal} {
			time.Sleep(40 * time.Second)
			if got := all.list[0].Usage(key).Level; got != want {
				t.Errorf("the level is %v, want %v", got, want)
			}
		}
		end()
		running.Wait()
	})
}

func TestBurstWhileTheLeaderIsBusyIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(2, `{}`)
		all.set(t, limits.AppScope("shop"), `{"messageRate":{"hard":100}}`)
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range all.list {
			running.Go(func() { n.Run(ctx) })
			time.Sleep(150 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		all.list[0].stall.Store(int64(4 * time.Second))
		time.Sleep(time.Second)
		if err := all.list[1].Limiters.Of("shop").Spend(limits.MessageRate, 95); err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		end()
		running.Wait()
		if got := all.log.changes; len(got) == 0 || got[0].Level != limits.Approaching {
			t.Errorf("the app is notified of %+v, want approaching", got)
		}
	})
}

// TestBurstWithinARate: after a pause a rate lets one publish through that has more than a second's worth. Nothing is refused, so the app is not
// notified of that.
func TestBurstWithinARate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(2, `{}`)
		all.set(t, limits.AppScope("shop"), `{"messageRate":{"hard":100},"messageSize":{"hard":2048}}`)
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range all.list {
			running.Go(func() { n.Run(ctx) })
		}
		publish := func(n int) (refused bool) {
			refused = all.list[1].Limiters.Of("shop").Spend(limits.MessageRate, n) != nil
			time.Sleep(5 * time.Second)
			return refused
		}
		levels := func() (list []limits.Level) {
			all.log.mu.Lock()
			defer all.log.mu.Unlock()
			for _, c := range all.log.changes {
				list = append(list, c.Level)
			}
			return list
		}
		publish(0)
		if refused := publish(150); refused || !slices.Equal(levels(), []limits.Level{limits.Approaching}) {
			t.Errorf("150 messages at once: refused %v, notified of the levels %v, want approaching alone", refused, levels())
		}
		all.list[1].Limiters.Of("shop").Spend(limits.MessageRate, 150)
		if refused := publish(1); !refused || !slices.Equal(levels(), []limits.Level{limits.Approaching, limits.Exceeded}) {
			t.Errorf("one more: refused %v, notified of the levels %v, want approaching and exceeded", refused, levels())
		}
		all.list[0].Limiters.Of("shop").TooLarge()
		time.Sleep(3 * time.Second)
		key := limits.Key{Scope: limits.AppScope("shop"), Name: limits.MessageSize}
		for _, n := range all.list {
			if u := n.Usage(key); u.Level != limits.Exceeded || u.Value != 0 {
				t.Errorf("a publish was too large: node %s shows %+v, want exceeded and no value", n.self.Node, u)
			}
		}
		end()
		running.Wait()
	})
}

// With many scopes, a node reports only the rates that are in use on it, so the leader's own report lacks this one.
func TestARateThatOnlyAFollowerUsesReachesItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(2, `{}`)
		for i := range 200 {
			all.set(t, limits.AppScope(fmt.Sprint("app", i)), `{"messageRate":{"hard":100}}`)
		}
		all.set(t, limits.AppScope("shop"), `{"messageRate":{"soft":50,"hard":1000}}`)
		all.perByte = time.Microsecond // the follower's reports arrive after the leader's
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range all.list {
			running.Go(func() { n.Run(ctx) })
		}
		time.Sleep(30 * time.Second)
		for range 5 {
			if refusal := all.list[1].Limiters.Of("shop").Spend(limits.MessageRate, 60); refusal != nil {
				t.Errorf("a publish below the limit was refused: %v", refusal)
			}
			time.Sleep(time.Second)
		}
		key := limits.Key{Scope: limits.AppScope("shop"), Name: limits.MessageRate}
		for _, n := range all.list {
			if u := n.Usage(key); u.Level != limits.Approaching || u.Value != 60 {
				t.Errorf("node %s shows the level %v and the value %d, want approaching and 60", n.self.Node, u.Level, u.Value)
			}
		}
		end()
		running.Wait()
	})
}

func TestDeclaredLimitsTakePrecedence(t *testing.T) {
	all := start(1, `{}`)
	e, shop := all.list[0], limits.AppScope("shop")
	e.Declared = func() quota.Declared {
		return quota.Declared{MessageSizes: map[string]int{"shop": 1 << 20, "other": 1 << 20}, Entries: map[limits.Scope]limits.Entry{
			shop:                     {Plan: "free", Own: limits.Set{limits.Connections: {Hard: 1}}},
			limits.PlanScope("free"): {Own: limits.Set{limits.Channels: {Hard: 2}, limits.MessageRate: {Hard: 3}}},
		}}
	}
	all.set(t, limits.PlanScope("free"), `{"channelRate": {"hard": 9}}`)
	all.set(t, shop, `{"plan": "other", "connections": {"hard": 9}, "channels": {"hard": 4}, "messageSize": {"hard": 2048}}`)
	want := limits.Set{limits.Connections: {Hard: 1}, limits.Channels: {Hard: 4}, limits.MessageRate: {Hard: 3}, limits.MessageSize: {Hard: 2048}}
	if got, _, err := e.Read(shop); got != want || err != nil || e.Limiters.Limits(shop) != want {
		t.Errorf("read %v (%v) and enforced %v, want %v", got, err, e.Limiters.Limits(shop), want)
	}
	for app, want := range map[string]int{"shop": 2048, "other": 1 << 20, "third": limits.DefaultMessageSize} {
		if got := e.Limiters.Of(app).MaxMessageSize(limits.DefaultMessageSize); got != want {
			t.Errorf("the message size of %s is %d, want %d", app, got, want)
		}
	}
}

func TestUpdatesHaveTheEffectOfApplyingAllRows(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		all := start(2, `{}`)
		updated, applied := all.list[0], all.list[1]
		describe := func(n *node) string {
			members, rate := n.OfChannel("shop")
			return fmt.Sprint(n.States(), n.MissingPlans(), n.PlanUsers("free"), n.Limited("shop"), n.Limiters.Any(), members, rate)
		}
		for step := range uint64(12) {
			key := rapid.SampledFrom([]string{"app/shop", "app/other", "account/acme", "plan/free"}).Draw(r, "scope")
			value := rapid.SampledFrom([]string{"", "{", `{"plan":"free"}`, `{"channels":{"hard":3}}`, `{"presenceMembers":{"hard":4},"plan":"free"}`}).Draw(r, "row")
			if value == "" {
				all.log.Delete(t.Context(), quota.Table, key)
			} else {
				all.log.Put(t.Context(), tables.Put{Table: quota.Table, Key: key, Value: []byte(value)})
			}
			changes, _ := all.log.ChangesAfter(quota.Table, step)
			updated.Update(changes)
			applied.Update(all.log.All(quota.Table))
			if got, want := describe(updated), describe(applied); got != want {
				r.Fatalf("after the update: %s, want %s", got, want)
			}
		}
	})
}

// The complete report of 8,000 limits takes this leader more than a second.
func TestSlowLeaderGrantsQuotaAfterALargeReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, apps := start(2, `{}`), []string{"shop"}
		for i := range 8000 {
			apps = append(apps, fmt.Sprint("app", i))
		}
		for _, app := range apps[1:] {
			if _, err := all.log.Put(t.Context(), tables.Put{Table: quota.Table, Key: string(limits.AppScope(app)), Value: []byte(`{"channels":{"hard":9}}`)}); err != nil {
				t.Fatal(err)
			}
		}
		all.set(t, limits.AppScope("shop"), `{"channels":{"hard":9}}`)
		all.perByte = 3 * time.Microsecond
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range all.list {
			running.Go(func() { n.Run(ctx) })
		}
		began := time.Now()
		if got := all.list[1].ask("shop"); got != frame.Accepted || time.Since(began) < time.Second {
			t.Errorf("the answer is %v after %v, want a channel after more than a second", got, time.Since(began))
		}
		end()
		running.Wait()
	})
}
