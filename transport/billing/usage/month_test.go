package usage_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/host"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/attribution"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/billing/recorder"
	"innkeeper/transport/billing/usage"
	"innkeeper/transport/billing/usagefiles"
	"innkeeper/transport/gateway"
	"innkeeper/transport/limits"
)

var minutesPerDay = flag.Int("minutes-per-day", 3, "how long the cluster of TestSimulatedMonth runs each day, up to 1430")

var accounts = map[string]string{"shop": "acme", "chat": "acme", "game": "zeta"}

// customers is the attribution.Source of accounts.
type customers struct{}

func (customers) Observe(s attribution.Subject) (attribution.Entry, bool) {
	if s.Kind == attribution.Account {
		return attribution.Entry{Incarnation: 1}, true
	}
	return attribution.Entry{Incarnation: 1, Account: meter.Account{ID: accounts[s.ID], Incarnation: 1}}, true
}

func (customers) Apps() iter.Seq[string] { return maps.Keys(accounts) }

func (customers) AppsOf(account string) iter.Seq[string] {
	return slices.Values(slices.DeleteFunc(slices.Sorted(maps.Keys(accounts)), func(app string) bool { return accounts[app] != account }))
}

func (customers) Accounts(after string) iter.Seq[string] {
	return slices.Values(slices.DeleteFunc([]string{"acme", "zeta"}, func(id string) bool { return id <= after }))
}

// cluster is three nodes with the real recorder, history keeper and enforcer, on a shared log. Gateways and channels are modeled.
type cluster struct {
	*tablestest.Log
	dir string

	mu     sync.Mutex
	nodes  [3]*node // nil while down
	leader int
	term   uint64
	boots  uint64
	events []string
}

type node struct {
	*cluster
	index    int
	boot     uint64
	recorder *recorder.Recorder
	keeper   *usagefiles.Keeper
	enforcer *quota.Enforcer
	follower *tables.Follower
	stop     func()

	// Guarded by cluster.mu.
	apps     map[string]gateway.AppStats
	channels map[string]int64
}

// Announce records an event like the partition log does: only if the level changes.
func (c *cluster) Announce(ctx context.Context, change quota.Change) error {
	if row, ok := c.Row(change.Table, change.Key); ok && row.Value[0] == byte(change.Level) {
		return nil
	}
	if change.Text != "" {
		c.mu.Lock()
		c.events = append(c.events, fmt.Sprint(time.Now().UTC().Month(), " ", change.Key, " ", change.Level))
		c.mu.Unlock()
	}
	_, err := c.Put(ctx, tables.Put{Table: change.Table, Key: change.Key, Value: append([]byte{byte(change.Level)}, change.About...)})
	return err
}

func (c *cluster) running() []*node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.nodes[:]), func(n *node) bool { return n == nil })
}

func (c *cluster) named(name string) (*node, error) {
	for _, n := range c.running() {
		if n.Self().Node == name {
			return n, nil
		}
	}
	return nil, errors.New("down")
}

func (c *cluster) Members() (list []tables.Member) {
	for _, n := range c.running() {
		list = append(list, n.Self())
	}
	return list
}

func (c *cluster) Leader() string { c.mu.Lock(); defer c.mu.Unlock(); return fmt.Sprint(c.leader) }
func (c *cluster) Term() uint64   { c.mu.Lock(); defer c.mu.Unlock(); return c.term }
func (c *cluster) Table() ring.Table {
	return ring.Table{Slots: make([]ring.Slot, len(c.nodes))}
}
func (c *cluster) Voters() int { return len(c.nodes) }

func (n *node) Self() tables.Member {
	return tables.Member{Node: fmt.Sprint(n.index), Boot: fmt.Sprint("boot", n.boot)}
}
func (n *node) IsLeader() bool { return n.Leader() == n.Self().Node }
func (n *node) Leads() bool    { return n.IsLeader() }

func (n *node) Others() (list []string) {
	for _, other := range n.running() {
		if other != n {
			list = append(list, other.Self().Node)
		}
	}
	return list
}

func (n *node) SendReport(to string, report []byte) {
	if other, err := n.named(to); err == nil {
		other.recorder.OnReport(n.Self(), report)
	}
}

func (n *node) Ask(_ context.Context, to string, request []byte) ([]byte, error) {
	other, err := n.named(to)
	if err != nil {
		return nil, err
	}
	return other.keeper.Files().Answer(request)
}

func (n *node) Meter() host.Metered {
	n.mu.Lock()
	defer n.mu.Unlock()
	partition := host.OpenChannels{Part: uint32(n.index), Epoch: n.boot}
	for app, open := range n.channels {
		partition.Apps = append(partition.Apps, host.AppChannels{App: app, Open: open})
	}
	return host.Metered{Partitions: []host.OpenChannels{partition}}
}

func (n *node) Metered(yield func(string, gateway.AppStats) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.All(n.apps)(yield)
}

func (n *node) Settled(uint64)                                           {}
func (n *node) AnnounceKept(_ context.Context, _, _, _, _ string, _ any) {}

func (c *cluster) start(index int) {
	c.boots++
	n := &node{cluster: c, index: index, boot: c.boots, apps: map[string]gateway.AppStats{}, channels: map[string]int64{}}
	silent, account := slog.New(slog.DiscardHandler), func(app string) string { return accounts[app] }
	n.keeper = usagefiles.New(usagefiles.Config{
		Log: c, Cluster: n, Dir: filepath.Join(c.dir, fmt.Sprint(index)), Memory: 1, Retention: meter.DefaultRetention, Logger: silent,
		Compacted: func() { n.recorder.Forget() },
	})
	n.recorder = recorder.New(recorder.Config{
		Log: c, Cluster: n, History: n.keeper, Retention: meter.DefaultRetention, Logger: silent, Account: account,
		Attributions: &attribution.Writer{Book: attribution.NewBook(c), Source: customers{}},
		Host:         func() recorder.Host { return n }, Gateway: func() recorder.Gateway { return n },
		Requests: func() map[string]meter.RequestCounts { return nil }, RefusedChannels: func(func(string, uint64)) {}, CatchUp: func() {},
	})
	n.enforcer = quota.New(quota.Config{
		Log: c, Cluster: n, Logger: silent, Open: n.recorder.Open, TakeCounted: n.recorder.TakeCounted, Changed: func() {},
		Meter:     func() quota.Meter { return recorder.Counters{Of: n.recorder} },
		AskLeader: func(context.Context, string, []byte) ([]byte, error) { return []byte("{}"), nil },
		AccountOf: account, AppsOf: func(id string) iter.Seq[string] {
			return slices.Values(slices.DeleteFunc(slices.Sorted(maps.Keys(accounts)), func(app string) bool { return account(app) != id }))
		},
	})
	n.follower = tables.NewFollower(tables.FollowerConfig{Tables: c, Handlers: []tables.Handler{
		{Table: quota.Table, Update: n.enforcer.Update},
		{Table: quota.TableLevels, After: []string{quota.Table}, Update: n.enforcer.UpdateLevels},
	}})
	n.follower.Update()
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	all.Go(func() { n.recorder.Run(ctx) })
	all.Go(func() { n.enforcer.Run(ctx) })
	n.stop = func() { cancel(); all.Wait() }
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[index] = n
}

// kill stops a node without a final commit. If it led, the next one does.
func (c *cluster) kill(index int) {
	c.nodes[index].stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodes[index] = nil; c.leader == index {
		c.leader, c.term = (index+1)%len(c.nodes), c.term+1
	}
}

// count is the independent count of one scope in one month.
type count struct {
	peak             [2]int64 // channels and connections
	peakAt           [2]time.Time
	seconds          [2]int64
	messages, bytes  uint64
	overAt, refusals int64 // when it reached its hard limit of messages, in Unix seconds; and how often it was refused
}

// month drives the cluster and counts what happens.
type month struct {
	*cluster
	t      *testing.T
	random *rand.Rand
	counts map[string]*count // by month and scope
	hard   map[string]uint64 // monthlyMessages, by scope
}

func (m *month) count(at time.Time, scope string) *count {
	key := fmt.Sprint(at.Month(), " ", scope)
	if m.counts[key] == nil {
		m.counts[key] = new(count)
	}
	return m.counts[key]
}

// second changes what is open and publishes, if busy, and lets a second pass. It is called in the middle of a second.
func (m *month) second(busy bool) {
	synctest.Wait()
	sampled := time.Now().UTC().Truncate(time.Second).Add(time.Second)
	open := map[string][2]int64{}
	for _, n := range m.running() {
		n.follower.Update()
		for _, app := range slices.Sorted(maps.Keys(accounts)) {
			scopes := []string{"app/" + app, "account/" + accounts[app]}
			published := uint64(0)
			if busy {
				published = m.publish(n, app, scopes, sampled)
			}
			m.mu.Lock()
			stats := n.apps[app]
			if busy {
				stats.Connections, n.channels[app] = m.random.Int64N(1000), m.random.Int64N(300)
			}
			stats.REST, stats.RESTBytes = stats.REST+published, stats.RESTBytes+100*published
			stats.Out, stats.OutBytes = stats.Out+3*published, stats.OutBytes+300*published
			n.apps[app] = stats
			for _, scope := range scopes {
				open[scope] = [2]int64{open[scope][0] + n.channels[app], open[scope][1] + stats.Connections}
			}
			m.mu.Unlock()
		}
	}
	for scope, gauges := range open {
		c := m.count(sampled, scope)
		for i, v := range gauges {
			if c.seconds[i] += v; v > c.peak[i] {
				c.peak[i], c.peakAt[i] = v, sampled
			}
		}
	}
	time.Sleep(time.Second) // of the bubble's clock
}

// publish returns how many messages a node has accepted, and checks its answer against the independent count.
func (m *month) publish(n *node, app string, scopes []string, at time.Time) uint64 {
	messages := 1 + m.random.Uint64N(9)
	refusal := n.enforcer.Limiters.Of(app).Spend(limits.MessageRate, int(messages))
	over := int64(math.MaxInt64)
	for _, scope := range scopes {
		for _, of := range []time.Time{at, at.Add(-2 * time.Second)} { // the limiters take a moment to open in a new month
			if c := m.count(of, scope); c.overAt != 0 && (of == at || refusal != nil) {
				over = min(over, c.overAt)
			}
		}
	}
	switch {
	case refusal != nil && over == math.MaxInt64:
		m.t.Fatalf("%v: %s is refused below its quota: %v", at, app, refusal.Info())
	case refusal != nil:
		m.count(at, string(refusal.Scope)).refusals++
		return 0
	case at.Unix()-2 >= over:
		m.t.Fatalf("%v: %s may still publish, %d s after it has used its quota", at, app, at.Unix()-over)
	}
	for _, scope := range scopes {
		c := m.count(at, scope)
		c.messages, c.bytes = c.messages+4*messages, c.bytes+400*messages
		if hard := m.hard[scope]; hard > 0 && c.messages >= hard && c.overAt == 0 {
			c.overAt = at.Unix()
		}
	}
	return messages
}

func (m *month) run(seconds int, busy bool) {
	for range seconds {
		m.second(busy)
	}
}

// day starts all nodes, runs them, replaces one at half time, and kills them all. Clients are quiet around a fault, because a node takes
// its last second with it, and a whole cluster its last five.
func (m *month) day() {
	for i := range m.nodes {
		m.start(i)
	}
	m.run(4, false)
	m.run(*minutesPerDay*30, true)
	m.run(2, false)
	victim := m.random.IntN(len(m.nodes))
	m.kill(victim)
	m.start(victim)
	m.run(4, false)
	m.run(*minutesPerDay*30, true)
	m.run(7, false)
	for i := range m.nodes {
		m.kill(i)
	}
}

// differences compares a report with the independent count.
func (m *month) differences(report *usage.Report) (list []string) {
	if len(report.Rows) != 5 {
		list = append(list, fmt.Sprint(len(report.Rows), " rows"))
	}
	for _, row := range report.Rows {
		scope := "app/" + row.App
		if row.App == "" {
			scope = "account/" + row.Account
		}
		want := m.count(report.Start, scope)
		if row.Messages.Total != want.messages || row.Bytes.Total != want.bytes || row.Messages.Delivered != 3*row.Messages.Published {
			list = append(list, fmt.Sprintf("%s: %+v messages and %+v bytes, want %d and %d", scope, row.Messages, row.Bytes, want.messages, want.bytes))
		}
		for i, g := range []usage.Gauge{row.Channels, row.Connections} {
			// The second in which a node dies or a minute ends counts with the value of the second before or after it.
			if minutes := float64(want.seconds[i]) / 60; g.Peak != want.peak[i] || !g.PeakAt.Equal(want.peakAt[i]) || math.Abs(g.Minutes/minutes-1) > 0.02 {
				list = append(list, fmt.Sprintf("%s: %+v, want %d at %v and %.0f minutes", scope, g, want.peak[i], want.peakAt[i], minutes))
			}
		}
	}
	return list
}

// TestSimulatedMonth runs a cluster on each day of January and the first days of February. Every day a node dies and all restart, and
// one run spans the end of the month.
func TestSimulatedMonth(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		perDay := uint64(*minutesPerDay) * 60 * 3 * 5 * 4 // of one app, on average
		m := &month{
			cluster: &cluster{Log: tablestest.New(), dir: dir, term: 1}, t: t, random: rand.New(rand.NewPCG(1, 2)), counts: map[string]*count{},
			hard: map[string]uint64{"app/game": 2 * perDay, "account/acme": 40 * perDay},
		}
		for scope, entry := range map[string]string{
			"plan/free":    fmt.Sprintf(`{"monthlyMessages":{"hard":%d}}`, m.hard["app/game"]),
			"app/game":     `{"plan":"free"}`,
			"account/acme": fmt.Sprintf(`{"monthlyMessages":{"hard":%d},"monthlyBytes":{"soft":%d}}`, m.hard["account/acme"], 1000*perDay),
		} {
			if _, err := m.Put(t.Context(), tables.Put{Table: quota.Table, Key: scope, Value: []byte(entry)}); err != nil {
				t.Fatal(err)
			}
		}
		january := time.Now().UTC() // a bubble begins on the first of January
		for day := range 34 {
			time.Sleep(time.Until(january.AddDate(0, 0, day+1).Add(-70*time.Second + 500*time.Millisecond)))
			m.day()
		}

		m.start(0)
		defer m.kill(0)
		service := &usage.Service{
			Log: m, Archive: m.nodes[0].recorder.Archive, Book: attribution.NewBook(m), Current: customers{},
			Stored: func(context.Context, []string) (map[string]int64, bool) { return nil, true },
		}
		export := func(from, to time.Time) *usage.Report {
			report, err := service.Report(t.Context(), meter.Period{FromMs: from.UnixMilli(), ToMs: to.UnixMilli()}, usage.Selection{})
			if err != nil {
				t.Fatal(err)
			}
			text, _ := json.Marshal(report)
			if report = new(usage.Report); json.Unmarshal(text, report) != nil {
				t.Fatalf("cannot read %s", text)
			}
			return report
		}
		february := january.AddDate(0, 1, 0)
		for _, report := range []*usage.Report{
			export(january, february), export(february, february.AddDate(0, 1, 0)),
			export(january.Add(time.Minute), february), // from minutes, hours and days, which are all in files by now
		} {
			for _, difference := range m.differences(report) {
				t.Errorf("from %v: %s", report.Start, difference)
			}
		}
		if rows, _ := m.Rows(meter.TableBlocks); len(rows) < 34 || len(rows[0].Value) > 40 {
			t.Errorf("past usage was not moved to files: %d blocks", len(rows))
		}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		late := 0 // blocks from the cancellation on
		ctx = meter.WithProgress(ctx, func(fraction float64) {
			if fraction > 0.7 {
				cancel()
				late++
			}
		})
		_, err := service.Report(ctx, meter.Period{FromMs: january.Add(time.Minute).UnixMilli(), ToMs: february.UnixMilli()}, usage.Selection{})
		if !errors.Is(err, context.Canceled) || late != 1 {
			t.Errorf("a canceled export returned %v after %d further blocks", err, late)
		}

		slices.Sort(m.events)
		if want := []string{
			"February app/game/monthlyMessages approaching", "February app/game/monthlyMessages exceeded",
			"January account/acme/monthlyBytes approaching",
			"January account/acme/monthlyMessages approaching", "January account/acme/monthlyMessages exceeded",
			"January app/game/monthlyMessages approaching", "January app/game/monthlyMessages exceeded",
		}; !slices.Equal(m.events, want) {
			t.Errorf("events:\n%q\nwant:\n%q", m.events, want)
		}
		if m.count(january, "account/acme").refusals == 0 || m.count(february, "app/game").refusals == 0 {
			t.Error("no publish was refused")
		}

		// The planted bug: the comparison must notice a single message that was not metered.
		m.count(january, "app/shop").messages++
		if len(m.differences(export(january, february))) != 1 {
			t.Error("the comparison missed a lost message")
		}
	})
}
