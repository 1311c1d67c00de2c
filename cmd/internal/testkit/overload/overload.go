// Package overload is the workload that checks G12 in the simulator and on real processes. The app LoudApp overloads the cluster with
// publishes or reads, while the app QuietApp sends a few small messages through every node.
package overload

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

// The cluster must have these apps, with keys that allow everything.
const (
	LoudApp, LoudKey   = "loud", "loud.root:overload"
	QuietApp, QuietKey = "quiet", "quiet.root:overload"
)

// Node holds the addresses of a node.
type Node struct{ Client, Admin string }

// Load describes what LoudApp does. Nodes are indexes into Config.Nodes.
type Load struct {
	Through []int // the nodes of the publishers and readers
	For     time.Duration

	Publishers int // connections, each with its own channel
	Size       int // bytes per message
	Rate       int // bytes per second that all publishers offer together

	Subscribers []int // each of these nodes has a subscriber to the first publisher's channel
	Readers     int   // concurrent history requests, each for one full page
}

// Config describes a run.
type Config struct {
	HTTP  *http.Client
	Nodes []Node
	Load  Load
	// Crash, if set, is called after Load.For while the load continues, and kills a node other than the first.
	Crash func()
}

const (
	// settleWait bounds the wait for attachments before the load, and for deliveries after it.
	settleWait = 30 * time.Second
	pollEvery  = 100 * time.Millisecond
)

// run is the state of Run.
type run struct {
	Config
	prefix   string // of the channels, so that runs on one cluster are independent
	neighbor string // the first quiet channel

	mu     sync.Mutex // acquired after a client's lock
	report Report
}

// Run applies a load to a healthy cluster and returns what both apps observed.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	r := &run{Config: cfg, prefix: fmt.Sprint(time.Now().UnixNano(), "-")}
	r.neighbor = r.findNeighbor()
	r.report.Duration = cfg.Load.For
	var clients sync.WaitGroup
	defer clients.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	quiet := r.startQuiet(ctx, &clients)
	defer quiet.close()
	subscribers := r.startSubscribers(ctx, &clients)
	defer subscribers.close()
	if !await(ctx, func() bool { return quiet.attached() && subscribers.attached() }) {
		return nil, fmt.Errorf("the clients are not attached after %v", settleWait)
	}
	if !await(ctx, r.steady(ctx)) {
		return nil, fmt.Errorf("partitions are still moving or replicating after %v", settleWait)
	}
	if err := r.fillHistory(ctx); err != nil {
		return nil, err
	}

	var load sync.WaitGroup
	loading, stopLoad := context.WithCancel(ctx)
	defer stopLoad()
	load.Go(func() { r.publishQuietly(loading, quiet) })
	for i := range cfg.Load.Publishers {
		load.Go(func() { r.flood(loading, i) })
	}
	for i := range cfg.Load.Readers {
		load.Go(func() { r.read(loading, i) })
	}
	r.watchCluster(ctx, time.Now().Add(cfg.Load.For))
	r.record(func(rep *Report) { rep.ended = time.Now() })
	if cfg.Crash != nil {
		r.record(func(rep *Report) { rep.crashed = true })
		cfg.Crash()
		time.Sleep(time.Second)
	}
	stopLoad()
	load.Wait()

	await(ctx, func() (done bool) {
		r.record(func(rep *Report) { done = rep.settled() })
		return done
	})
	var err error
	await(ctx, func() bool {
		err = r.readQuietHistory(ctx)
		return err == nil
	})
	return &r.report, err
}

func (r *run) record(f func(*Report)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f(&r.report)
}

// problem records a violation, unless it follows the crash.
func (r *run) problem(format string, args ...any) {
	r.record(func(rep *Report) {
		if !rep.crashed {
			rep.problems = append(rep.problems, fmt.Sprintf(format, args...))
		}
	})
}

func (r *run) endpoint(key string) client.Endpoint {
	return client.Endpoint{HTTP: r.HTTP, Key: key, Format: wire.MsgPack}
}

// steady returns a function for await, which reports whether all partitions have kept their owners and replicas for a second.
func (r *run) steady(ctx context.Context) func() bool {
	var version uint64
	var since time.Time
	return func() bool {
		var s cluster.Status
		_, err := r.endpoint("").Call(ctx, "GET", r.Nodes[0].Admin, "/cluster", &s)
		if err != nil || since.IsZero() || s.Version != version || s.Replication != nil && s.Replication.UnderReplicated > 0 {
			version, since = s.Version, time.Now()
		}
		return time.Since(since) >= time.Second
	}
}

// watchCluster polls the status of all nodes. Leases, links and in-sync replicas must all stay.
func (r *run) watchCluster(ctx context.Context, until time.Time) {
	sessions := map[[2]string]uint64{}
	for ; time.Now().Before(until) && ctx.Err() == nil; time.Sleep(min(5*pollEvery, time.Until(until))) {
		for i, n := range r.Nodes {
			var s cluster.Status
			if _, err := r.endpoint("").Call(ctx, "GET", n.Admin, "/cluster", &s); err != nil {
				r.problem("node %d reports no status: %v", i, err)
				continue
			}
			if s.LeaseMs <= 0 {
				r.problem("node %d has lost its lease", i)
			}
			if s.Replication != nil && s.Replication.UnderReplicated > 0 {
				r.problem("%d partitions have too few in-sync replicas", s.Replication.UnderReplicated)
			}
			for _, m := range s.Members {
				link := [2]string{s.Node, m.Node}
				if was, ok := sessions[link]; ok && was != m.Session {
					r.problem("a link of node %d was reset", i)
				}
				sessions[link] = m.Session
			}
		}
	}
}

func await(ctx context.Context, f func() bool) bool {
	for end := time.Now().Add(settleWait); !f(); time.Sleep(pollEvery) {
		if time.Now().After(end) || ctx.Err() != nil {
			return false
		}
	}
	return true
}

// group is a set of clients that stay on their nodes.
type group []*client.Client

func (r *run) connect(ctx context.Context, running *sync.WaitGroup, key string, node int, on client.Events, channels ...string) *client.Client {
	c := client.New(client.Options{
		Endpoint: r.endpoint(key), On: on, Next: func() string { return r.Nodes[node].Client }, Retry: func(bool) time.Duration { return time.Second },
	})
	for _, name := range channels {
		c.Attach(name, 0)
	}
	c.Connect()
	running.Go(func() { c.Run(ctx) })
	return c
}

func (g group) attached() bool {
	all := true
	for _, c := range g {
		c.Lock()
		for _, ch := range c.Channels() {
			all = all && ch.IsAttached()
		}
		c.Unlock()
	}
	return all
}

func (g group) close() {
	for _, c := range g {
		c.Lock()
		c.Drop(false)
		c.Unlock()
	}
}
