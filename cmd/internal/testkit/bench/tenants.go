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
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// tenantFigures are measured for one number of other apps.
type tenantFigures struct {
	eventCPU, eventEntries, eventBytes float64 // per event of a burst, in µs and bytes
	webhookMs                          float64 // p50 from a first attach
	idleCPU                            float64 // % of a core
	memory                             float64 // bytes of live heap and stacks
	startup                            float64 // seconds
	changeCPU                          float64 // ms
}

// tenants measures one active app beside many others, on one node. Each of those has a webhook, a limit and a worker group, and 1% of
// them have a client on a channel. Half of them are in the configuration file, and the others are created through the control API.
func (b *bench) tenants(ctx context.Context) error {
	sizes := []int{1, 1000, 10_000}
	if b.Quick {
		sizes = []int{1, 300}
	}
	var alone, f tenantFigures
	for i, others := range sizes {
		run := &tenantRun{bench: b, keys: make([]string, others), timed: make(chan struct{}, 1)}
		var err error
		if f, err = run.measure(ctx); err != nil {
			return fmt.Errorf("%d other apps: %w", others, err)
		}
		if i == 0 {
			alone = f
		}
		what := fmt.Sprintf("beside %d apps: ", others)
		b.note(what+"CPU, entries and bytes per event", fmt.Sprintf("%.0f µs; %.3f; %.0f B", f.eventCPU, f.eventEntries, f.eventBytes), "–")
		b.note(what+"time to the webhook, p50", fmt.Sprintf("%.1f ms", f.webhookMs), "–")
		b.note(what+"idle CPU; start-up; CPU to change one app", fmt.Sprintf("%.1f%% of a core; %.1f s; %.2f ms", f.idleCPU, f.startup, f.changeCPU), "–")
	}
	most := sizes[len(sizes)-1]
	what := fmt.Sprintf("beside %d apps, relative to one: ", most)
	b.atMost(what+"CPU per event", f.eventCPU/alone.eventCPU, "×", 1.2)
	b.atMost(what+"entries per event", f.eventEntries/alone.eventEntries, "×", 1.2)
	b.atMost(what+"bytes per event", f.eventBytes/alone.eventBytes, "×", 1.2)
	b.atMost(what+"CPU to change one app", f.changeCPU/alone.changeCPU, "×", 1.2)
	b.atMost("live heap and stacks per idle app", (f.memory-alone.memory)/float64(most-1)/1000, "KB", 20)
	return nil
}

// tenantRun is one node with its webhook receiver.
type tenantRun struct {
	bench   *bench
	keys    []string // of the other apps
	node    *process.Node
	server  *broker
	webhook string // the receiver's URL

	received atomic.Int64  // events of the burst
	timed    chan struct{} // a timed channel was occupied
}

// ServeHTTP receives the webhooks of all apps.
func (r *tenantRun) ServeHTTP(_ http.ResponseWriter, req *http.Request) {
	var body struct {
		Events []struct{ Type, Channel string }
	}
	json.NewDecoder(req.Body).Decode(&body)
	for _, e := range body.Events {
		switch {
		case strings.HasPrefix(e.Channel, "burst:"):
			r.received.Add(1)
		case strings.HasPrefix(e.Channel, "timed:") && e.Type == "occupied":
			select {
			case r.timed <- struct{}{}:
			default:
			}
		}
	}
}

// inFile returns how many of the other apps are in the configuration file. They come first.
func (r *tenantRun) inFile() int { return (len(r.keys) + 1) / 2 }

func (r *tenantRun) config() string {
	var text strings.Builder
	text.WriteString("state_events: {vacated_delay: 50ms}\nchannels: {idle_close: 1s}\nlog: {level: error}\napps:\n")
	app := func(key string) {
		id, _, _ := strings.Cut(key, ".")
		fmt.Fprintf(&text, "- {id: %s, keys: [{key: %q, capability: {\"*\": [\"*\"]}}], limits: {connections: 1000}, "+
			"rules: [{id: state, source: channel.state, target: {url: %q}}]}\n", id, key, r.webhook)
	}
	app(key)
	for i := range r.inFile() {
		r.keys[i] = fmt.Sprintf("app%d.root:secret", i)
		app(r.keys[i])
	}
	return text.String()
}

func (r *tenantRun) measure(ctx context.Context) (f tenantFigures, err error) {
	receiver := httptest.NewServer(r)
	defer receiver.Close()
	dir, err := os.MkdirTemp(r.bench.Dir, "innkeeper-bench-")
	if err != nil {
		return f, err
	}
	c := &cluster{bin: r.bench.Bin, dir: dir}
	defer c.stop()
	if c.nodes, err = process.Local(dir, 1, func(int) string { return "127.0.0.1" }); err != nil {
		return f, err
	}
	r.node, r.webhook = c.nodes[0], receiver.URL
	if err := process.Configure(c.nodes, r.config()); err != nil {
		return f, err
	}
	if _, err := r.start(ctx); err != nil {
		return f, err
	}
	if err := load.InParallel(ctx, len(r.keys), r.provision); err != nil {
		return f, err
	}
	r.node.Process().Stop()
	if f.startup, err = r.start(ctx); err != nil {
		return f, err
	}
	for i := range len(r.keys) / 100 {
		client, err := load.Connect(ctx, load.Node{Addr: r.node.Client, Query: url.Values{"key": {r.keys[100*i]}}}, 4<<10, nil)
		if err != nil {
			return f, err
		}
		defer client.Close()
		if err := client.Attach(ctx, "room"); err != nil {
			return f, err
		}
	}
	for _, step := range []func(context.Context, *tenantFigures) error{r.idle, r.latency, r.burst, r.change} {
		if err := step(ctx, &f); err != nil {
			return f, err
		}
	}
	return f, nil
}

// start starts the node, and returns the seconds until it is ready.
func (r *tenantRun) start(ctx context.Context) (float64, error) {
	began := time.Now()
	if err := r.node.Start(r.bench.Bin); err != nil {
		return 0, err
	}
	r.server = &broker{servers: []*process.Process{r.node.Process()}}
	err := r.node.AwaitReady(ctx)
	return time.Since(began).Seconds(), err
}

// tenantWeb keeps its connections, and waits longer than process.Web.
var tenantWeb = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}

func (r *tenantRun) call(ctx context.Context, method, address, body string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+address, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := tenantWeb.Do(req)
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

// provision creates an app unless it is in the file, and then its worker group.
func (r *tenantRun) provision(ctx context.Context, app int) (err error) {
	if app >= r.inFile() {
		if r.keys[app], err = r.createApp(ctx, fmt.Sprint("app", app)); err != nil {
			return err
		}
	}
	_, err = r.call(ctx, "PUT", r.node.Client+"/worker-groups/jobs?key="+url.QueryEscape(r.keys[app]), `{"prefix":"job:"}`)
	return err
}

// createApp creates an app with a rule, a limit and a key, and returns the key.
func (r *tenantRun) createApp(ctx context.Context, id string) (string, error) {
	var answer string
	for _, request := range [][3]string{
		{"POST", "accounts/default/apps", `{"id":"` + id + `"}`},
		{"POST", "apps/" + id + "/rules", fmt.Sprintf(`{"id":"state","source":"channel.state","target":{"url":%q}}`, r.webhook)},
		{"PATCH", "apps/" + id + "/limits", `{"connections":{"hard":1000}}`},
		{"POST", "apps/" + id + "/keys", `{"capability":{"*":["*"]}}`},
	} {
		var err error
		if answer, err = r.call(ctx, request[0], r.node.Admin+"/v1/"+request[1], request[2]); err != nil {
			return "", err
		}
	}
	var created struct{ Key string }
	err := json.Unmarshal([]byte(answer), &created)
	return created.Key, err
}

// metrics returns the values of some series.
func (r *tenantRun) metrics(ctx context.Context, series ...string) (values []float64, err error) {
	text, err := r.call(ctx, "GET", r.node.Admin+"/metrics", "")
	for _, name := range series {
		_, rest, _ := strings.Cut(text, "\n"+name+" ")
		line, _, _ := strings.Cut(rest, "\n")
		value, missing := strconv.ParseFloat(line, 64)
		values, err = append(values, value), errors.Join(err, missing)
	}
	return values, err
}

func (r *tenantRun) idle(ctx context.Context, f *tenantFigures) error {
	span := 10 * time.Second
	if r.bench.Quick {
		span = time.Second
	}
	if err := sleep(ctx, span/2); err != nil {
		return err
	}
	// The heap profile's text form ends with the runtime's statistics, which are taken after a collection.
	profile, err := r.call(ctx, "GET", r.node.Admin+"/debug/pprof/heap?gc=1&debug=1", "")
	if err != nil {
		return err
	}
	for _, name := range []string{"HeapAlloc", "Stack"} {
		_, rest, _ := strings.Cut(profile, "\n# "+name+" = ")
		var bytes float64
		if _, err := fmt.Sscan(rest, &bytes); err != nil {
			return fmt.Errorf("the heap profile has no %s: %w", name, err)
		}
		f.memory += bytes
	}
	used, err := r.server.during(1, func() error { return sleep(ctx, span) })
	f.idleCPU = 100 * used / micros(span)
	return err
}

func (r *tenantRun) latency(ctx context.Context, f *tenantFigures) error {
	client, err := connect(ctx, r.node.Client, 4<<10, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	times := make([]time.Duration, 50)
	for i := range times {
		began := time.Now()
		if err := client.Attach(ctx, fmt.Sprint("timed:", i)); err != nil {
			return err
		}
		select {
		case <-r.timed:
		case <-ctx.Done():
			return fmt.Errorf("no webhook: %w", ctx.Err())
		}
		times[i] = time.Since(began)
	}
	slices.Sort(times)
	f.webhookMs = micros(times[len(times)/2]) / 1000
	return nil
}

// burst occupies and vacates new channels, and waits for their webhooks.
func (r *tenantRun) burst(ctx context.Context, f *tenantFigures) error {
	channels := int64(20_000)
	if r.bench.Quick {
		channels = 2000
	}
	conns, err := open(ctx, []string{r.node.Client}, 128, 4<<10, func(int) string { return "" }, nil)
	if err != nil {
		return err
	}
	defer conns.Close()
	series := []string{`innkeeper_log_index{reached="applied"}`, "innkeeper_log_applied_bytes_total"}
	before, err := r.metrics(ctx, series...)
	if err != nil {
		return err
	}
	var next atomic.Int64
	f.eventCPU, err = r.server.during(int(2*channels), func() error {
		err := each(ctx, conns, func(ctx context.Context, c *load.Client) (err error) {
			for i := next.Add(1); i <= channels && err == nil; i = next.Add(1) {
				err = cycle(ctx, c, fmt.Sprint("burst:", i))
			}
			return err
		})
		for err == nil && r.received.Load() < 2*channels {
			err = sleep(ctx, 10*time.Millisecond)
		}
		return err
	})
	if err != nil {
		return err
	}
	after, err := r.metrics(ctx, series...)
	f.eventEntries, f.eventBytes = (after[0]-before[0])/float64(2*channels), (after[1]-before[1])/float64(2*channels)
	return err
}

// change alternately replaces the rule and the limit of an app that was created at run time.
func (r *tenantRun) change(ctx context.Context, f *tenantFigures) error {
	changes := 2000 // enough to include garbage collections
	if r.bench.Quick {
		changes = 200
	}
	if _, err := r.createApp(ctx, "changed"); err != nil {
		return err
	}
	app := r.node.Admin + "/v1/apps/changed"
	used, err := r.server.during(changes, func() (err error) {
		for i := 0; i < changes && err == nil; i++ {
			if i%2 == 0 {
				_, err = r.call(ctx, "PATCH", app+"/rules/state", fmt.Sprintf(`{"source":"channel.state","target":{"url":"%s/%d"}}`, r.webhook, i))
			} else {
				_, err = r.call(ctx, "PATCH", app+"/limits", fmt.Sprintf(`{"connections":{"hard":%d}}`, 1000+i))
			}
		}
		return err
	})
	f.changeCPU = used / 1000
	return err
}
