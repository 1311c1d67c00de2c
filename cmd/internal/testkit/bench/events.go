package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"innkeeper/cmd/internal/load"
)

const (
	eventNodes   = 3
	eventClients = 60
	eventHold    = 500 * time.Millisecond   // how long a client stays attached
	eventDelay   = 5 * time.Second          // the default vacate delay; a key of etcd exists for eventHold plus this
	eventLeadIn  = eventDelay + time.Second // until items are removed as fast as they are created
	eventPrefix  = "bench:"
)

// events compares the cost of durable events at moderate rates with the cost of etcd's commits.
type events struct {
	Etcd      string        `required:"" type:"existingfile" help:"The etcd program."`
	Bin       string        `default:"bin/innkeeper" type:"existingfile" help:"The innkeeper program to measure."`
	Baseline  []string      `type:"existingfile" help:"Other innkeeper programs to measure in the same run."`
	Dir       string        `type:"path" help:"Where servers keep their data. Default: the system's temporary directory."`
	Rates     []int         `default:"30,300" help:"Channels or keys per second."`
	Rounds    int           `default:"3" help:"How often each server is started and measured. The table has the medians and, with four or more rounds, the ratios of the means."`
	Seconds   int           `default:"6" help:"Duration of each measurement."`
	SyncDelay time.Duration `help:"Add this to every fsync and fdatasync of the servers, as on a network volume."`
	Traces    string        `type:"existingdir" help:"Write execution traces of the Innkeeper nodes to this directory, for go tool trace. Tracing distorts the other figures."`
	Profiles  string        `type:"existingdir" help:"Write CPU profiles of the Innkeeper nodes to this directory, unless --traces is set."`
}

// eventSystem is a cluster in which clients create and delete items, and one observer is told of both.
type eventSystem struct {
	broker
	create, remove func(ctx context.Context, client int, name string) error
	hold           time.Duration // from create to remove
}

// eventObserver is called for each event that the observer receives.
type eventObserver func(name string, created bool)

// eventCost is one column of the table. CPU, context switches and disk are totals of all servers per item, without their idle cost.
type eventCost struct{ cpuMs, switches, diskKB, confirmedMs, observedMs, idlePercent float64 }

type eventContender struct {
	name  string
	start func(context.Context, eventObserver) (*eventSystem, error)
	costs map[int][]eventCost // by rate, for each round
}

// Run prints one table per rate.
func (e *events) Run() error {
	if e.Rounds < 1 || e.Seconds < 1 || len(e.Rates) == 0 || slices.Min(e.Rates) < 1 {
		return fmt.Errorf("--rounds %d, --seconds %d and --rates %v must all be 1 or more", e.Rounds, e.Seconds, e.Rates)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	innkeeper := func(bin string) func(context.Context, eventObserver) (*eventSystem, error) {
		return func(ctx context.Context, observe eventObserver) (*eventSystem, error) {
			return startEventCluster(ctx, bin, e.Dir, observe)
		}
	}
	all := []*eventContender{
		{name: "etcd", start: func(ctx context.Context, observe eventObserver) (*eventSystem, error) {
			return startEtcd(ctx, e.Etcd, e.Dir, observe)
		}},
		{name: "Innkeeper", start: innkeeper(e.Bin)},
	}
	for _, bin := range e.Baseline {
		all = append(all, &eventContender{name: filepath.Base(bin), start: innkeeper(bin)})
	}
	err := withSyncDelay(e.SyncDelay, func() error {
		order := slices.Clone(all)
		for round := range e.Rounds {
			for _, c := range order {
				fmt.Fprintf(os.Stderr, "round %d of %d: %s\n", round+1, e.Rounds, c.name)
				if err := e.measure(ctx, c); err != nil {
					return fmt.Errorf("%s: %w", c.name, err)
				}
			}
			order = slices.Concat(order[:1], order[2:], order[1:2]) // the programs take turns at following etcd
		}
		return nil
	})
	if err == nil {
		fmt.Printf("Machine: %s. Added to each sync: %v.\n", machine(e.Dir), e.SyncDelay)
		for _, rate := range e.Rates {
			fmt.Print("\n", eventTable(rate, all))
		}
	}
	return err
}

// measure starts a contender, and measures it without load and at each rate.
func (e *events) measure(ctx context.Context, c *eventContender) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute+time.Duration(len(e.Rates)+1)*2*(time.Duration(e.Seconds)*time.Second+2*eventLeadIn))
	defer cancel()
	var current atomic.Pointer[eventRun]
	system, err := c.start(ctx, func(name string, created bool) {
		if run := current.Load(); run != nil {
			run.observe(name, created)
		}
	})
	if err != nil {
		return err
	}
	defer system.stop()
	items := 0
	newRun := func(count int) *eventRun {
		run := &eventRun{first: items, began: make([]atomic.Pointer[time.Time], count), complete: make(chan struct{})}
		items += count
		current.Store(run)
		return run
	}
	if err = newRun(200).play(ctx, system, 200); err == nil { // warm up
		err = sleep(ctx, 2*time.Second)
	}
	var idle usage
	if err == nil {
		idle, err = system.usageDuring(func() error { return sleep(ctx, time.Duration(e.Seconds)*time.Second/2) })
	}
	if err != nil {
		return err
	}
	if c.costs == nil {
		c.costs = map[int][]eventCost{}
	}
	for _, rate := range e.Rates {
		period := time.Duration(e.Seconds) * time.Second
		run := newRun(rate * int((eventLeadIn + period).Seconds()))
		used, count, err := run.measureSteadyState(ctx, system, rate, func() error {
			if e.Traces != "" && system.cluster != nil {
				return system.cluster.record(ctx, "trace", e.Seconds, filepath.Join(e.Traces, fmt.Sprintf("%s-%d", c.name, rate)))
			}
			if e.Profiles != "" && system.cluster != nil {
				return system.cluster.record(ctx, "profile", e.Seconds, filepath.Join(e.Profiles, fmt.Sprintf("%s-%d", c.name, rate)))
			}
			return sleep(ctx, period)
		})
		if err != nil {
			return err
		}
		share := used.seconds / idle.seconds
		c.costs[rate] = append(c.costs[rate], eventCost{
			cpuMs: (used.cpuMs - share*idle.cpuMs) / count, diskKB: (used.diskKB - share*idle.diskKB) / count,
			switches:    (used.switches - share*idle.switches) / count,
			confirmedMs: micros(run.confirmed.Quantile(0.5)) / 1000, observedMs: micros(run.observed.Quantile(0.5)) / 1000,
			idlePercent: idle.cpuMs / idle.seconds / 10,
		})
	}
	return nil
}

// usage is what all servers used in a period.
type usage struct{ seconds, cpuMs, switches, diskKB float64 }

func (b *broker) usageDuring(fn func() error) (usage, error) {
	before, err := b.written()
	if err != nil {
		return usage{}, err
	}
	switchesBefore := b.switches()
	start := time.Now()
	cpuMs, err := b.during(1000, fn)
	if err != nil {
		return usage{}, err
	}
	after, err := b.written()
	return usage{time.Since(start).Seconds(), cpuMs, float64(b.switches() - switchesBefore), float64(after-before) / 1000}, err
}

// switches is the number of voluntary context switches of all servers. The kernel counts them by thread, and Go programs keep their threads.
func (b *broker) switches() (total int64) {
	for _, p := range b.servers {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.PID()))
		for _, path := range threads {
			text, _ := os.ReadFile(path) // the thread may have ended
			n, _ := strconv.ParseInt(field(string(text), "voluntary_ctxt_switches", "0"), 10, 64)
			total += n
		}
	}
	return total
}

// written is the number of bytes that the kernel has sent, or will send, to the disk for all servers.
func (b *broker) written() (total int64, err error) {
	for _, p := range b.servers {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.PID()))
		if err != nil {
			return 0, err
		}
		n, err := strconv.ParseInt(field(string(text), "write_bytes", ""), 10, 64)
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// eventRun creates and removes a range of items, at random times.
type eventRun struct {
	first               int
	began               []atomic.Pointer[time.Time] // nil before the creation and after the event of the removal
	confirmed, observed load.Latencies              // of creations
	created, removed    atomic.Int64
	complete            chan struct{}
}

func (r *eventRun) observe(name string, created bool) {
	i, err := strconv.Atoi(strings.TrimPrefix(name, eventPrefix))
	if i -= r.first; err != nil || i < 0 || i >= len(r.began) {
		return
	}
	if began := r.began[i].Load(); began != nil && created {
		r.observed.Add(time.Since(*began))
	} else if !created && r.began[i].Swap(nil) != nil && r.removed.Add(1) == int64(len(r.began)) {
		close(r.complete)
	}
}

// measureSteadyState plays the run, and returns the usage and the number of creations during wait, which begins after eventLeadIn. Creations and
// removals overlap during all of that time, so they can share commits as they would in production.
func (r *eventRun) measureSteadyState(ctx context.Context, system *eventSystem, rate int, wait func() error) (used usage, count float64, err error) {
	played := make(chan error, 1)
	go func() { played <- r.play(ctx, system, rate) }()
	err = sleep(ctx, eventLeadIn)
	before := r.created.Load()
	if err == nil {
		used, err = system.usageDuring(wait)
	}
	count = float64(max(r.created.Load()-before, 1))
	return used, count, errors.Join(err, <-played)
}

// play returns when the observer has received every removal.
func (r *eventRun) play(ctx context.Context, system *eventSystem, rate int) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var items sync.WaitGroup
	defer items.Wait()
	defer cancel(nil)
	random, next := rand.New(rand.NewPCG(1, uint64(rate))), time.Now()
	for i := range r.began {
		next = next.Add(time.Duration(random.ExpFloat64() * float64(time.Second) / float64(rate)))
		if sleep(ctx, time.Until(next)) != nil {
			break
		}
		items.Go(func() {
			if err := r.item(ctx, system, i); err != nil {
				cancel(err)
			}
		})
	}
	select {
	case <-r.complete:
		items.Wait()
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%d of %d removals were observed: %w", r.removed.Load(), len(r.began), context.Cause(ctx))
	}
}

func (r *eventRun) item(ctx context.Context, system *eventSystem, i int) error {
	name, began := eventPrefix+strconv.Itoa(r.first+i), time.Now()
	r.began[i].Store(&began)
	if err := system.create(ctx, i%eventClients, name); err != nil {
		return err
	}
	r.confirmed.Add(time.Since(began))
	r.created.Add(1)
	if err := sleep(ctx, system.hold); err != nil {
		return err
	}
	return system.remove(ctx, i%eventClients, name)
}

// startEventCluster starts Innkeeper with a webhook for state events.
func startEventCluster(ctx context.Context, bin, dir string, observe eventObserver) (*eventSystem, error) {
	webhook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body struct {
			Events []struct{ Channel, Type string }
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
		for _, e := range body.Events {
			observe(e.Channel, e.Type == "occupied")
		}
	}))
	c, err := startCluster(ctx, bin, dir, eventNodes, tuning{
		vacatedDelay: eventDelay, idleClose: time.Minute, retention: 2 * time.Minute,
		rules: fmt.Sprintf("{id: state, source: channel.state, target: {url: %q}}", webhook.URL),
	})
	if err != nil {
		webhook.Close()
		return nil, err
	}
	conns, err := open(ctx, c.client, eventClients, 4<<10, func(int) string { return "" }, nil)
	system := &eventSystem{hold: eventHold, broker: broker{cluster: c, stop: func() { conns.Close(); c.stop(); webhook.Close() }}}
	if err != nil {
		system.stop()
		return nil, err
	}
	for _, n := range c.nodes {
		system.servers = append(system.servers, n.Process())
	}
	var busy [eventClients]sync.Mutex // a client has one command in flight
	send := func(command func(*load.Client, context.Context, string) error) func(context.Context, int, string) error {
		return func(ctx context.Context, client int, name string) error {
			busy[client].Lock()
			defer busy[client].Unlock()
			return command(conns[client], ctx, name)
		}
	}
	system.create, system.remove = send((*load.Client).Attach), send((*load.Client).Detach)
	return system, nil
}
