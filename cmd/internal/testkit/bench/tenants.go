package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/customer"
	"innkeeper/cmd/internal/testkit/process"
)

// tenants measures three nodes with many customers of package customer, first with one of them, and then with 1%, 10% and all of them
// connected. Finally it kills the leader, and connects every customer once more. The cluster has their usage of a year.
func (b *bench) tenants(ctx context.Context) error {
	r := &tenantRun{bench: b, total: b.Customers, span: 10 * time.Second}
	if b.Quick {
		r.total, r.span = 200, time.Second
	}
	if r.total < 100 {
		return fmt.Errorf("--customers %d is too few; use at least 100", r.total)
	}
	receiver := httptest.NewUnstartedServer(r)
	receiver.Config.IdleTimeout = time.Second // this process needs its file descriptors for the clients
	receiver.Start()
	defer receiver.Close()
	var err error
	if r.cluster, err = b.start(ctx, 3, tuning{vacatedDelay: 50 * time.Millisecond, idleClose: time.Second, retention: 10 * time.Second}); err != nil {
		return err
	}
	defer r.cluster.stop()
	defer func() { load.Fleet(r.clients).Close() }()
	// All minutes and hours would take 15 GB per node.
	if _, err := r.cluster.age(ctx, aged.Options{Customers: aged.Busy("app%d", r.total), Minutes: time.Hour, Hours: time.Hour}); err != nil {
		return err
	}
	r.webhook = receiver.URL
	if err := customer.CreatePlan(r.caller(ctx, 0)); err != nil {
		return err
	}
	if b.KillOnly {
		if err := r.grow(ctx, r.total, r.total); err != nil {
			return err
		}
		if err := sleep(ctx, r.span); err != nil { // until their events are delivered
			return err
		}
		return r.killLeader(ctx)
	}
	alone, err := r.measure(ctx, 1, 1)
	if err != nil {
		return err
	}
	var f tenantFigures
	for _, connected := range []int{r.total / 100, r.total / 10, r.total} {
		if f, err = r.measure(ctx, r.total, connected); err != nil {
			return fmt.Errorf("%d connected: %w", connected, err)
		}
	}
	b.atMost("idle CPU of all nodes per 1,000 connected customers", (f.idleCPU-alone.idleCPU)*1000/float64(r.total), "% of a core", 5)
	b.atMost("CPU to change a dialect, relative to one customer", f.changeCPU/alone.changeCPU, "×", 1.5)
	return r.killLeader(ctx)
}

// tenantFigures are measured for one number of connected customers. CPU is that of all nodes, without what they use when they are idle.
type tenantFigures struct {
	idleCPU   float64 // % of a core
	steadyCPU float64 // its median, which omits garbage collections
	memory    float64 // MB of live heap and stacks, on the first node
	connectMs float64 // p50 for a customer's first connection
	eventCPU  float64 // µs per event of a burst
	changeCPU float64 // ms, the median of several rounds
	watchCPU  float64 // % of a core for an open dashboard
}

// tenantRun is a cluster with its customers and their webhook receiver.
type tenantRun struct {
	bench   *bench
	total   int
	span    time.Duration // the unit of all waits and measurements
	cluster *cluster
	webhook string

	customers []customer.Customer
	clients   []*load.Client // of the first customers
	bursts    int
	received  atomic.Int64 // state events of bursts
}

// ServeHTTP receives the webhooks of all customers.
func (r *tenantRun) ServeHTTP(_ http.ResponseWriter, req *http.Request) {
	var body struct {
		Events []struct{ Type, Channel string }
	}
	_ = json.NewDecoder(req.Body).Decode(&body) // other formats do not count
	for _, e := range body.Events {
		if e.Type != "" && strings.HasPrefix(e.Channel, "burst:") {
			r.received.Add(1)
		}
	}
}

// nodeWeb keeps its connections, and waits longer than process.Web.
var nodeWeb = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

func callNode(ctx context.Context, method, address, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := nodeWeb.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if res.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %.200s", method, req.URL.Path, res.Status, answer)
	}
	return string(answer), err
}

func (r *tenantRun) caller(ctx context.Context, node int) customer.Call {
	n := r.cluster.nodes[node%len(r.cluster.nodes)]
	return func(to customer.Listener, method, path, body string) (string, error) {
		if to == customer.Admin {
			return callNode(ctx, method, n.Admin+path, body)
		}
		return callNode(ctx, method, n.Client+path, body)
	}
}

// connect opens a connection of a customer through one of some nodes.
func (r *tenantRun) connect(ctx context.Context, i int, nodes []string) (*load.Client, error) {
	return load.Connect(ctx, load.Node{Addr: nodes[i%len(nodes)], Query: url.Values{"key": {r.customers[i].Key}}}, 4<<10, nil)
}

// grow signs up and connects customers, each with a client on one channel.
func (r *tenantRun) grow(ctx context.Context, customers, connected int) error {
	had := len(r.customers)
	r.customers = append(r.customers, make([]customer.Customer, customers-had)...)
	for from := had; from < customers; from += r.total / 10 {
		if err := r.signUp(ctx, from, min(from+r.total/10, customers)); err != nil {
			return err
		}
	}
	if customers > had && !r.bench.Quick && !r.bench.KillOnly {
		if err := sleep(ctx, min(time.Duration(customers-had)*time.Second, 70*time.Second)); err != nil { // their rules and quotas become idle
			return err
		}
	}
	had = len(r.clients)
	clients := make([]*load.Client, connected-had)
	err := load.InParallel(ctx, len(clients), func(ctx context.Context, i int) (err error) {
		if clients[i], err = r.connect(ctx, had+i, r.cluster.client); err != nil {
			return err
		}
		return clients[i].Attach(ctx, "room")
	})
	r.clients = append(r.clients, slices.DeleteFunc(clients, func(c *load.Client) bool { return c == nil })...)
	return err
}

func (r *tenantRun) signUp(ctx context.Context, from, to int) error {
	if to-from > 1 {
		defer r.bench.profile(ctx, fmt.Sprint("sign-up-", to), r.cluster.nodes)()
	}
	used, took, err := r.cluster.during(func() error {
		return load.InParallel(ctx, to-from, func(ctx context.Context, i int) (err error) {
			r.customers[from+i], err = customer.Create(r.caller(ctx, from+i), fmt.Sprint("app", from+i), r.webhook)
			return err
		})
	})
	r.bench.progress("%d of %d customers: %.0f s, and %.0f ms of CPU per sign-up", to, r.total, took.Seconds(), millis(used)/float64(to-from))
	return err
}

func (r *tenantRun) measure(ctx context.Context, customers, connected int) (f tenantFigures, err error) {
	if err := r.grow(ctx, customers, connected); err != nil {
		return f, err
	}
	for _, step := range []func(context.Context, *tenantFigures) error{r.idle, r.dashboard, r.change, r.burst, r.firstConnections} {
		if err := step(ctx, &f); err != nil {
			return f, err
		}
	}
	what := fmt.Sprintf("%d of %d customers connected: ", connected, customers)
	r.bench.note(what+"idle CPU; open dashboard; live memory of a node", fmt.Sprintf("%.1f%% of a core (median %.1f%%); %.1f%%; %.0f MB", f.idleCPU, f.steadyCPU, f.watchCPU, f.memory), "–")
	r.bench.note(what+"first connection, p50; CPU per event; per change", fmt.Sprintf("%.1f ms; %.0f µs; %.1f ms", f.connectMs, f.eventCPU, f.changeCPU), "–")
	return f, nil
}

func (r *tenantRun) idle(ctx context.Context, f *tenantFigures) error {
	if err := sleep(ctx, r.span); err != nil {
		return err
	}
	// The heap profile's text form ends with the runtime's statistics, which are taken after a collection.
	profile, err := r.caller(ctx, 0)(customer.Admin, "GET", "/debug/pprof/heap?gc=1&debug=1", "")
	if err != nil {
		return err
	}
	for _, name := range []string{"HeapAlloc", "Stack"} {
		_, rest, _ := strings.Cut(profile, "\n# "+name+" = ")
		var bytes float64
		if _, err := fmt.Sscan(rest, &bytes); err != nil {
			return fmt.Errorf("the heap profile has no %s: %w", name, err)
		}
		f.memory += bytes / 1e6
	}
	count := 20 // two minutes, in which each node collects garbage once
	if len(r.customers) == 1 {
		count = 5
	}
	loads, err := r.loads(ctx, count)
	if err != nil {
		return err
	}
	f.idleCPU, f.steadyCPU = mean(loads), loads[count/2]
	r.bench.profile(ctx, fmt.Sprint("tenants-", len(r.clients)), r.cluster.nodes)()
	return nil
}

// loads returns the CPU of all nodes in some consecutive intervals, in percent of a core and in ascending order.
func (r *tenantRun) loads(ctx context.Context, count int) (loads []float64, err error) {
	for range count {
		used, took, err := r.cluster.during(func() error { return sleep(ctx, r.span*6/10) })
		if err != nil {
			return nil, err
		}
		loads = append(loads, 100*used.Seconds()/took.Seconds())
	}
	slices.Sort(loads)
	return loads, nil
}

// busy returns the CPU time that work needs in addition to that of the idle nodes.
func (r *tenantRun) busy(f *tenantFigures, work func() error) (time.Duration, error) {
	used, took, err := r.cluster.during(work)
	return used - time.Duration(float64(took)*f.steadyCPU/100), err
}

// dashboard makes the requests of an open Overview page: a stream of summaries, and two polls.
func (r *tenantRun) dashboard(ctx context.Context, f *tenantFigures) error {
	admin := r.cluster.nodes[0].Admin
	requests := []struct {
		path  string
		every time.Duration
	}{{"/live", 0}, {"/channels?sort=subscribers&limit=5", 3 * time.Second}, {"/meter?scope=cluster&unit=minute&consistency=stale", 5 * time.Second}}
	open, closePage := context.WithCancel(ctx)
	failed := make(chan error, 1)
	go func() {
		failed <- load.InParallel(ctx, len(requests), func(_ context.Context, i int) (err error) {
			for err == nil {
				if _, err = callNode(open, "GET", admin+requests[i].path, ""); err == nil {
					err = sleep(open, requests[i].every)
				}
			}
			if open.Err() != nil {
				return nil
			}
			return err
		})
	}()
	loads, err := r.loads(ctx, 5)
	closePage()
	if err = errors.Join(err, <-failed); err == nil {
		f.watchCPU = loads[len(loads)/2] - f.steadyCPU
	}
	return err
}

// burst lets the first customer occupy and vacate new channels, and waits for their webhooks.
func (r *tenantRun) burst(ctx context.Context, f *tenantFigures) error {
	channels := int64(r.total)
	conns, err := load.Open(ctx, []load.Node{{Addr: r.cluster.client[0], Query: url.Values{"key": {r.customers[0].Key}}}}, 128, 4<<10, func(int) string { return "" }, nil)
	if err != nil {
		return err
	}
	defer conns.Close()
	r.bursts++
	r.received.Store(0)
	var next atomic.Int64
	used, err := r.busy(f, func() error {
		err := each(ctx, conns, func(ctx context.Context, c *load.Client) (err error) {
			for i := next.Add(1); i <= channels && err == nil; i = next.Add(1) {
				err = cycle(ctx, c, fmt.Sprint("burst:", r.bursts, ":", i))
			}
			return err
		})
		for err == nil && r.received.Load() < 2*channels {
			err = sleep(ctx, 10*time.Millisecond)
		}
		return err
	})
	f.eventCPU = micros(used) / float64(2*channels)
	return err
}

// change alternately changes the first customer's Pusher and Centrifugo settings. It runs before the burst, whose channels close later. One
// garbage collection on all nodes lasts for several rounds, so the median needs many.
func (r *tenantRun) change(ctx context.Context, f *tenantFigures) error {
	changes := min(r.total/50, 40)
	costs := make([]float64, 21)
	for round := range costs {
		used, err := r.busy(f, func() (err error) {
			for i := 0; i < changes && err == nil; i++ {
				dialect, body := "pusher", fmt.Sprintf(`{"watchlist":%v}`, i%4 == 0)
				if i%2 == 1 {
					dialect, body = "centrifugo", fmt.Sprintf(`{"client":{"channel_limit":%d}}`, 100+i)
				}
				_, err = r.caller(ctx, 0)(customer.Admin, "PATCH", "/v1/apps/"+r.customers[0].App+"/dialects/"+dialect, body)
			}
			return err
		})
		if err != nil {
			return err
		}
		costs[round] = millis(used) / float64(changes)
	}
	slices.Sort(costs)
	f.changeCPU = costs[len(costs)/2]
	r.bench.progress("a change costs %.1f to %.1f ms of CPU, and %.1f ms on average", costs[0], costs[len(costs)-1], mean(costs))
	return nil
}

// firstConnections signs up further customers, and times the first connection of each through a node that has never seen them.
func (r *tenantRun) firstConnections(ctx context.Context, f *tenantFigures) error {
	times := make([]time.Duration, 21)
	for i := range times {
		c, err := customer.Create(r.caller(ctx, i), fmt.Sprint("new", r.bursts, "-", i), r.webhook)
		if err != nil {
			return err
		}
		began := time.Now()
		client, err := load.Connect(ctx, load.Node{Addr: r.cluster.client[(i+1)%len(r.cluster.client)], Query: url.Values{"key": {c.Key}}}, 4<<10, nil)
		if err != nil {
			return err
		}
		times[i] = time.Since(began)
		client.Close()
	}
	slices.Sort(times)
	f.connectMs = millis(times[len(times)/2])
	return nil
}

// killLeader lets every customer connect and attach through the remaining nodes, beginning at the moment of the kill.
func (r *tenantRun) killLeader(ctx context.Context) error {
	leader, err := r.cluster.leads(ctx)
	if err != nil {
		return err
	}
	survivors := slices.Delete(slices.Clone(r.cluster.client), leader, leader+1)
	process.Kill(r.cluster.nodes[leader])
	awaitProfiles := r.bench.profile(ctx, "takeover", slices.Delete(slices.Clone(r.cluster.nodes), leader, leader+1))
	began, waits := time.Now(), make([]time.Duration, len(r.customers))
	var refused atomic.Int64
	err = load.InParallel(ctx, len(r.customers), func(ctx context.Context, i int) error {
		defer func(start time.Time) { waits[i] = time.Since(start) }(time.Now())
		client, err := r.connect(ctx, i, survivors)
		if err == nil {
			err = client.Attach(ctx, "after")
			client.Close()
		}
		if err != nil && refused.Add(1) == 1 {
			r.bench.progress("%s is refused: %v", r.customers[i].App, err)
		}
		return ctx.Err()
	})
	r.bench.atMost("customers that are refused after the leader is killed", float64(refused.Load()), "", 0)
	r.bench.note("time until all have connected and attached again; the longest wait of one",
		fmt.Sprintf("%.1f s; %.1f s", time.Since(began).Seconds(), slices.Max(waits).Seconds()), "–")
	awaitProfiles()
	process.Kill(r.cluster.nodes...) // a graceful stop would deliver the events of all customers first
	return err
}
