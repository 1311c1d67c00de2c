// Package writers is the workload that checks G10 in the simulator and on real processes. One client per node publishes to a
// set of channels with persistence. The package records acknowledgements and disconnects, and reads the history back.
package writers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/testkit/checker"
)

// Namespace is the namespace of the channels. The cluster must configure it with a persist of Retention.
const (
	Namespace = "kept"
	Retention = time.Hour
)

// Node is a node that clients can connect to.
type Node struct{ Name, Addr string }

// Config describes a workload.
type Config struct {
	Endpoint client.Endpoint
	Nodes    []Node
	Channels int
	// Every is the interval between rounds. In each round one writer publishes a message to every channel.
	Every time.Duration
}

// Group is a running workload. Its methods are safe for concurrent use.
type Group struct {
	cfg      Config
	channels []string
	writers  []*writer
	cancel   context.CancelFunc
	running  sync.WaitGroup

	mu   sync.Mutex // acquired after a writer's lock
	seen checker.Containment
}

// Start connects the writers and publishes until Stop.
func Start(ctx context.Context, cfg Config) *Group {
	g := &Group{cfg: cfg}
	ctx, g.cancel = context.WithCancel(ctx)
	for i := range cfg.Channels {
		g.channels = append(g.channels, fmt.Sprintf("%s:%d", Namespace, i))
	}
	for i := range cfg.Nodes {
		w := newWriter(g, i)
		g.writers = append(g.writers, w)
		g.running.Go(func() { w.client.Run(ctx) })
	}
	g.running.Go(func() { g.run(ctx) })
	return g
}

// retryEvery is how soon a writer publishes to a channel again after a refusal.
const retryEvery = 250 * time.Millisecond

func (g *Group) run(ctx context.Context) {
	rounds, retries := time.NewTicker(g.cfg.Every), time.NewTicker(retryEvery)
	defer rounds.Stop()
	defer retries.Stop()
	for turn := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-rounds.C:
			g.writers[turn%len(g.writers)].publishAll()
			turn++
		case <-retries.C:
			for _, w := range g.writers {
				w.retryRefused()
			}
		}
	}
}

// Stop disconnects the writers. History can still be read afterwards.
func (g *Group) Stop() {
	g.cancel()
	for _, w := range g.writers {
		w.disconnect()
	}
	g.running.Wait()
}

// Burst makes every writer publish to every channel now.
func (g *Group) Burst() {
	for _, w := range g.writers {
		w.publishAll()
	}
}

// Rebalance moves writers that have failed over back to their own nodes. It reports whether all of them are there already.
func (g *Group) Rebalance() bool {
	balanced := true
	for _, w := range g.writers {
		balanced = w.returnHome() && balanced
	}
	return balanced
}

// BeginFault records that one node of an otherwise healthy cluster has just become faulty, and probes all channels. Call the
// returned function when the node is ready again. A positive resumeWithin limits how long channels may be unavailable.
// In that case the function waits for outages in progress to end, so that the next fault cannot prolong them.
func (g *Group) BeginFault(node, kind string, resumeWithin time.Duration) (end func()) {
	fault := checker.NodeFault{Node: node, Kind: kind, From: time.Now(), ResumeWithin: resumeWithin}
	g.Burst()
	return func() {
		fault.To = time.Now()
		if resumeWithin > 0 {
			g.awaitAccepting(fault.To, 2*resumeWithin)
		}
		g.record(func(c *checker.Containment) { c.Faults = append(c.Faults, fault) })
	}
}

func (g *Group) awaitAccepting(since time.Time, limit time.Duration) {
	g.Burst()
	for time.Since(since) < limit && !g.Accepting(since) {
		time.Sleep(retryEvery)
	}
}

// Accepting reports whether every channel has acknowledged a message that was sent at or after since.
func (g *Group) Accepting(since time.Time) bool {
	accepted := map[string]bool{}
	g.record(func(c *checker.Containment) {
		for _, p := range slices.Backward(c.Publishes) {
			if p.Sent.Before(since) {
				break
			}
			if !p.Acked.IsZero() {
				accepted[p.Channel] = true
			}
		}
	})
	return len(accepted) == len(g.channels)
}

// Replicated returns nil if the node at an admin address has a full in-sync replica set for each of its partitions. New replicas may
// still be fetching older messages.
func (g *Group) Replicated(ctx context.Context, adminAddr string) error {
	var state struct {
		Copying int `json:"partitions_copying"`
	}
	operator := client.Endpoint{HTTP: g.cfg.Endpoint.HTTP}
	if _, err := operator.Call(ctx, "GET", adminAddr, "/messages", &state); err != nil {
		return err
	}
	if state.Copying > 0 {
		return fmt.Errorf("%s is still replicating %d partitions", adminAddr, state.Copying)
	}
	return nil
}

// ReadHistory reads all channels through the node at addr and records the result under a name such as "after a restart".
func (g *Group) ReadHistory(ctx context.Context, addr, name string) error {
	reading := checker.Reading{Name: name, At: time.Now(), Channels: map[string][]string{}}
	for _, channel := range g.channels {
		ids := []string{}
		for query := "limit=1000&direction=forwards"; query != ""; {
			var page []struct{ Data string }
			header, err := g.cfg.Endpoint.Call(ctx, "GET", addr, "/channels/"+channel+"/messages?"+query, &page)
			if err != nil {
				return err
			}
			for _, m := range page {
				ids = append(ids, m.Data)
			}
			query = client.NextPage(header).Encode()
		}
		reading.Channels[channel] = ids
	}
	g.record(func(c *checker.Containment) { c.Readings = append(c.Readings, reading) })
	return nil
}

// Observed returns a copy of everything recorded so far.
func (g *Group) Observed() (out *checker.Containment) {
	g.record(func(c *checker.Containment) {
		out = &checker.Containment{
			Publishes: slices.Clone(c.Publishes), Disconnects: slices.Clone(c.Disconnects),
			Faults: slices.Clone(c.Faults), Readings: slices.Clone(c.Readings),
		}
	})
	return out
}

func (g *Group) record(f func(*checker.Containment)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f(&g.seen)
}
