package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/packaging/libraries/go/backend"
)

// channelsPerConnection is the default of channels.per_connection.
const channelsPerConnection = 200

// arrival is when a channel's assignment or webhook arrived.
type arrival struct {
	channel string
	at      time.Time
}

// workers measures worker groups on three nodes: the time to an assignment beside the time to a webhook, and the idle cost of a group
// beside that of the same channels without one.
func (b *bench) workers(ctx context.Context) error {
	count, channels, samples, idle := 100, 100_000, 500, 10*time.Second
	if b.Quick {
		count, channels, samples, idle = 10, 2000, 50, 2*time.Second
	}
	hooks, starts := make(chan arrival, samples), make(chan arrival, samples)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			Events []struct{ Type, Channel string }
		}
		json.NewDecoder(r.Body).Decode(&body)
		for _, e := range body.Events {
			if e.Type == "occupied" {
				hooks <- arrival{e.Channel, time.Now()}
			}
		}
	}))
	defer receiver.Close()
	rule := fmt.Sprintf(`{id: timed, source: channel.state, channels: "^timed:", target: {url: %q}}`, receiver.URL)
	c, err := b.start(ctx, 3, tuning{vacatedDelay: time.Second, idleClose: time.Minute, retention: 2 * time.Minute, rules: rule})
	if err != nil {
		return err
	}
	defer c.stop()

	stop := c.startWorkers(ctx, "timed", 3, samples, func(job *backend.Job) { starts <- arrival{job.Channel, time.Now()} })
	err = b.assignmentLatency(ctx, c, samples, hooks, starts)
	if stop(); err != nil {
		return err
	}

	idleCPU := func() (float64, error) {
		used, took, err := c.during(func() error { return sleep(ctx, idle) })
		return 100 * used.Seconds() / took.Seconds(), err
	}
	stop = c.startWorkers(ctx, "empty", count, 1, nil)
	withoutAssignments, err := idleCPU()
	if stop(); err != nil {
		return err
	}
	conns, err := open(ctx, c.client, channels/channelsPerConnection, 4096, func(i int) string { return fmt.Sprintf("many:%d-0", i) }, nil)
	if err != nil {
		return err
	}
	defer conns.Close()
	if err := each(ctx, conns, func(ctx context.Context, conn *load.Client) (err error) {
		for i, j := slices.Index(conns, conn), 1; j < channelsPerConnection && err == nil; j++ {
			err = conn.Attach(ctx, fmt.Sprintf("many:%d-%d", i, j))
		}
		return err
	}); err != nil {
		return err
	}
	withoutWorkers, err := idleCPU()
	if err != nil {
		return err
	}
	var started atomic.Int64
	began := time.Now()
	defer c.startWorkers(ctx, "many", count, channels/count, func(*backend.Job) { started.Add(1) })()
	for started.Load() < int64(channels) {
		if err := sleep(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("only %d of %d channels were assigned: %w", started.Load(), channels, err)
		}
	}
	b.note(fmt.Sprintf("time to assign %d channels to %d workers", channels, count), fmt.Sprintf("%.2f s", time.Since(began).Seconds()), "–")
	withBoth, err := idleCPU()
	if err == nil && started.Load() != int64(channels) {
		err = fmt.Errorf("%d jobs were restarted", started.Load()-int64(channels))
	}
	b.note(fmt.Sprintf("idle CPU of all nodes: %d workers without channels; the channels without workers; both", count),
		fmt.Sprintf("%.1f%%; %.1f%%; %.1f%% of a core", withoutAssignments, withoutWorkers, withBoth), "the last is at most the sum of the others")
	return err
}

// assignmentLatency occupies one channel after the other, through all nodes in turn.
func (b *bench) assignmentLatency(ctx context.Context, c *cluster, samples int, hooks, starts <-chan arrival) error {
	conns, err := open(ctx, c.client, len(c.client), 4096, func(i int) string { return fmt.Sprint("bench:", i) }, nil)
	if err != nil {
		return err
	}
	defer conns.Close()
	var toHook, toStart []time.Duration
	for i := range samples {
		name, began := fmt.Sprint("timed:", i), time.Now()
		if err := conns[i%len(conns)].Attach(ctx, name); err != nil {
			return err
		}
		for arrivals, times := range map[<-chan arrival]*[]time.Duration{hooks: &toHook, starts: &toStart} {
			for a := (arrival{}); a.channel != name; {
				select {
				case a = <-arrivals:
				case <-ctx.Done():
					return fmt.Errorf("no webhook or no assignment for %s: %w", name, ctx.Err())
				}
				if a.channel == name {
					*times = append(*times, a.at.Sub(began))
				}
			}
		}
	}
	median := func(times []time.Duration) float64 {
		return micros(slices.Sorted(slices.Values(times))[len(times)/2]) / 1000
	}
	b.note("from a first attach to its webhook; to its assignment, p50, 3 nodes", fmt.Sprintf("%.2f ms; %.2f ms", median(toHook), median(toStart)), "–")
	b.atMost("the assignment arrives later than the webhook by", median(toStart)-median(toHook), "ms", 5)
	return nil
}

// startWorkers runs the workers of a group for the prefix "GROUP:", spread over the nodes. Their jobs do nothing.
func (c *cluster) startWorkers(ctx context.Context, group string, count, capacity int, started func(*backend.Job)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: count}}
	var wg sync.WaitGroup
	for i := range count {
		wg.Go(func() {
			backend.Work(ctx, backend.WorkConfig{
				HTTPClient: web, URLs: []string{c.client[i%len(c.client)]}, Key: key, Group: group, WorkerID: fmt.Sprint("w", i), Prefix: group + ":", Capacity: capacity,
			}, func(ctx context.Context, job *backend.Job) error {
				started(job)
				<-ctx.Done()
				return nil
			})
		})
	}
	return func() {
		cancel()
		wg.Wait()
		web.CloseIdleConnections()
	}
}
