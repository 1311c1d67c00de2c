package recorder_test

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/host"
	"innkeeper/cluster/ring"
	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/billing/recorder"
	"innkeeper/transport/gateway"
)

// nodes are those of a cluster with one partition each.
type nodes struct {
	log    *tablestest.Log
	mu     sync.Mutex
	leader int
	term   uint64
	list   []*node

	others      int           // further apps with one connection on each node
	publishTime time.Duration // of an event on a metachannel
}

type node struct {
	*recorder.Recorder
	of        *nodes
	index     int
	settled   bool
	announced []string // ids; guarded by of.mu

	requests atomic.Uint64
	dead     atomic.Bool
	unheard  atomic.Bool // by node a
	unleased atomic.Bool
	isolated atomic.Bool // it does not learn of deaths
}

func (n *node) lead() (is bool, term uint64) {
	n.of.mu.Lock()
	defer n.of.mu.Unlock()
	return n.of.leader == n.index, n.of.term
}

func (n *node) Self() tables.Member {
	name := string(rune('a' + n.index))
	return tables.Member{Node: name, Boot: name + "-boot"}
}

func (n *node) Members() (list []tables.Member) {
	for _, x := range n.of.list {
		if !x.dead.Load() || n.isolated.Load() {
			list = append(list, x.Self())
		}
	}
	return list
}

func (n *node) Leader() string {
	n.of.mu.Lock()
	defer n.of.mu.Unlock()
	return string(rune('a' + n.of.leader))
}

func (n *node) IsLeader() bool { is, _ := n.lead(); return is }
func (n *node) Leads() bool    { return n.IsLeader() && !n.unleased.Load() }
func (n *node) Term() uint64   { _, term := n.lead(); return term }

func (n *node) Table() (t ring.Table) {
	for _, x := range n.of.list {
		t.Slots = append(t.Slots, ring.Slot{Owner: x.Self().Node, Epoch: 1})
	}
	return t
}

func (n *node) SendReport(to string, report []byte) {
	if to != "a" || !n.unheard.Load() {
		n.of.list[to[0]-'a'].OnReport(n.Self(), report)
	}
}

// Meter has two channels of the app shop open, and one connection.
func (n *node) Meter() host.Metered {
	return host.Metered{
		Partitions: []host.OpenChannels{{Part: uint32(n.index), Epoch: 1, Apps: []host.AppChannels{{App: "shop", Open: 2}}}},
		Opened:     map[string]uint64{"shop": 2},
	}
}

func (n *node) Settled(uint64) { n.settled = true }

func (n *node) Metered(yield func(string, gateway.AppStats) bool) {
	for more, i := yield("shop", gateway.AppStats{Connections: 1}), 0; more && i < n.of.others; i++ {
		more = yield("app"+strconv.Itoa(i), gateway.AppStats{Connections: 1})
	}
}

func (n *node) AnnounceKept(_ context.Context, _, _, _, id string, _ any) {
	time.Sleep(n.of.publishTime)
	n.of.mu.Lock()
	defer n.of.mu.Unlock()
	n.announced = append(n.announced, id)
}

func start(count int) *nodes {
	all := &nodes{log: tablestest.New(), term: 1}
	for i := range count {
		n := &node{of: all, index: i}
		n.requests.Store(3)
		n.Recorder = recorder.New(recorder.Config{
			Log: all.log, Cluster: n,
			Host: func() recorder.Host { return n }, Gateway: func() recorder.Gateway { return n },
			Requests: func() map[string]meter.RequestCounts {
				return map[string]meter.RequestCounts{"shop": {Others: n.requests.Load()}}
			},
			RefusedChannels: func(func(string, uint64)) {}, CatchUp: func() {}, Account: func(string) string { return "acme" },
			Spread:    func(context.Context, string, uint64) error { return nil },
			Retention: meter.DefaultRetention, Logger: slog.New(slog.DiscardHandler),
		})
		all.list = append(all.list, n)
	}
	return all
}

// find is the newest minutes of an app, oldest first, as every node has them.
func (all *nodes) find(t *testing.T, app string) []meter.Entry {
	t.Helper()
	list, _, err := all.list[0].Find(meter.Query{Series: meter.AppSeries(app), ToMs: time.Now().UnixMilli(), Forwards: true, Limit: 100})
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// What all nodes have open is counted once, through a change of the leader too.
func TestMinutesOfTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(2)
		ctx, end := context.WithCancel(t.Context())
		var running sync.WaitGroup
		for _, n := range all.list {
			running.Go(func() { n.Run(ctx) })
		}
		time.Sleep(90 * time.Second)
		all.mu.Lock()
		all.leader, all.term = 1, 2
		all.mu.Unlock()
		time.Sleep(95 * time.Second)
		for _, n := range all.list {
			if apps, whole := n.Open(); !whole || apps["shop"] != (meter.Now{Channels: 4, Connections: 2}) {
				t.Errorf("node %s has heard of %+v, complete: %v", n.Self().Node, apps, whole)
			}
			if n.Serving(n.Table()) != 2 {
				t.Errorf("node %s has heard of %d partitions", n.Self().Node, n.Serving(n.Table()))
			}
		}
		end()
		running.Wait()
		if rows, _ := all.log.Rows(meter.TablePacks); len(rows) == 0 {
			t.Error("no minutes are packed")
		}
		minutes := all.find(t, "shop")
		if len(minutes) < 3 {
			t.Fatalf("%d minutes, want 3", len(minutes))
		}
		var opened, requests uint64
		for _, m := range minutes {
			if m.Row.Channels.Peak != 4 || m.Row.Connections.Peak != 2 {
				t.Errorf("peaks of a minute are %d channels and %d connections, want 4 and 2", m.Row.Channels.Peak, m.Row.Connections.Peak)
			}
			opened, requests = opened+m.Row.Counters[meter.ChannelsOpened], requests+m.Row.Counters[meter.APIRequests]
		}
		if opened != 4 || requests != 6 {
			t.Errorf("%d channels were opened and %d requests made, want 4 and 6", opened, requests)
		}
		first, second := all.list[0], all.list[1]
		if !first.settled || len(first.announced) != 1 || len(second.announced) != 2 || slices.Contains(second.announced, first.announced[0]) {
			t.Errorf("settled: %v; announced by the leaders: %q and %q", first.settled, first.announced, second.announced)
		}
	})
}

// The minutes of all apps end together, and each app gets its own although the owners are in another region.
func TestEveryAppGetsItsMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(1)
		all.others, all.publishTime = 5000, 80*time.Millisecond
		time.Sleep(45 * time.Second)
		ctx, end := context.WithTimeout(t.Context(), 40*time.Second)
		defer end()
		all.list[0].Run(ctx)
		announced := all.list[0].announced
		slices.Sort(announced)
		if count := len(announced); count != all.others+1 || len(slices.Compact(announced)) != count {
			t.Errorf("%d minutes are published for %d apps", count, all.others+1)
		}
	})
}

// The leader counts what only another node has heard of a dead boot.
func TestLastReportOfADeadBootIsRelayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(3)
		victim := all.list[2]
		ctx, end := context.WithCancel(t.Context())
		life, kill := context.WithCancel(ctx)
		var running sync.WaitGroup
		for i, ctx := range []context.Context{ctx, ctx, life} {
			running.Go(func() { all.list[i].Run(ctx) })
		}
		time.Sleep(20*time.Minute + time.Second/2)
		victim.unheard.Store(true)
		victim.requests.Add(100)
		time.Sleep(time.Second)
		kill()
		victim.dead.Store(true)
		time.Sleep(2 * time.Minute)
		end()
		running.Wait()
		var requests uint64
		for _, m := range all.find(t, "shop") {
			requests += m.Row.Counters[meter.APIRequests]
		}
		if requests != 109 {
			t.Errorf("%d requests are counted, want 109", requests)
		}
	})
}

// The feature level may still be below 10 until a node has its lease. Earlier usage has no shares, so it must not count as exact.
func TestUsageFromBeforeTheWatermarkIsContinued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := start(1)
		n, board := all.list[0], meter.NewBoard()
		old, err := meter.Resume(0, nil, meter.DefaultRetention, func(string) string { return "acme" })
		if err != nil {
			t.Fatal(err)
		}
		board.Take(n.Self().Boot, &meter.Report{N: 1, Apps: []meter.App{{ID: "shop", Counters: meter.Counters{meter.APIRequests: 2}}}})
		old.Sample(time.Now().UnixMilli(), board)
		for _, p := range old.Due(time.Now().UnixMilli(), true).Puts {
			if _, err := all.log.Put(t.Context(), tables.Put{Table: p.Table, Key: p.Key, Value: p.Value}); err != nil {
				t.Fatal(err)
			}
		}
		n.unleased.Store(true)
		ctx, end := context.WithTimeout(t.Context(), 3*time.Minute)
		defer end()
		var running sync.WaitGroup
		running.Go(func() { n.Run(ctx) })
		if err := n.Flusher.Flush(ctx); err == nil || all.log.TableVersion(meter.TableWatermark) != 0 {
			t.Errorf("a leader without a lease has written the watermark %+v, and its flush returns %v", n.Watermark(), err)
		}
		n.unleased.Store(false)
		exactFromMs := meter.NextQuarter(time.Now().UnixMilli())
		running.Wait()
		if w := n.Watermark(); w.ExactFromMs == nil || *w.ExactFromMs != exactFromMs {
			t.Errorf("the watermark is %+v, want exact usage from %d", w, exactFromMs)
		}
		if minutes := all.find(t, "shop"); len(minutes) == 0 || minutes[0].Row.Counters[meter.APIRequests] != 3 {
			t.Errorf("the minutes are %+v, want 3 requests in the first", minutes)
		}
	})
}

func TestMadeUpMinutes(t *testing.T) {
	all := start(1)
	body := []byte(`[{"intervalId":"2024-02-03:15:05","inbound":{"realtime":{"messages":{"count":50,"data":5000}}}}]`)
	if err := all.list[0].AddStats(t.Context(), "shop", body); err != nil {
		t.Fatal(err)
	}
	if list := all.find(t, "shop"); len(list) != 1 || list[0].Row.Counters[meter.InboundRealtime] != 50 {
		t.Errorf("found %+v", list)
	}
}

// Until the first sample, all usage of an app would follow it to another account.
func TestNewClusterIsSampledInItsFirstSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(1).list[0]
		ctx, end := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer end()
		n.Run(ctx)
		if counted := n.TakeCounted(); !slices.Equal(counted, []string{"shop"}) {
			t.Errorf("the counted apps are %q, want shop", counted)
		}
	})
}
