package main

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// pacedAttaches is the rate of first attaches per second at which all cluster sizes get the same load.
const pacedAttaches = 2000

// gatewayCosts is the CPU that three core nodes use together, with some number of gateway nodes.
type gatewayCosts struct {
	gateways int
	idle     float64 // share of one CPU
	// Per first attach, including the idle cost.
	paced, saturated time.Duration
}

// gateways measures how the CPU use of core nodes grows with the number of gateway nodes.
func (b *bench) gateways(ctx context.Context) error {
	sizes := []int{3, 12, 50}
	if b.Quick {
		sizes = []int{3, 6}
	}
	var first gatewayCosts
	for i, n := range sizes {
		costs, err := b.gatewayCosts(ctx, n)
		if err != nil {
			return fmt.Errorf("%d gateway nodes: %w", n, err)
		}
		if i == 0 {
			first = costs
		}
		title := fmt.Sprintf("3 core and %d gateway nodes: core CPU ", n)
		b.atMost(title+"while idle", 100*costs.idle, "% of a CPU", math.Ceil(100*first.idle*float64(n)/float64(first.gateways)))
		b.atMost(fmt.Sprintf("%sper first attach at %d/s", title, pacedAttaches), micros(costs.paced), "µs", math.Round(1.3*micros(first.paced)))
		b.atMost(title+"per first attach at maximum throughput", micros(costs.saturated), "µs", math.Round(1.3*micros(first.saturated)))
	}
	return nil
}

// gatewayCosts attaches to fresh channels through the same number of connections, whatever the number of gateway
// nodes. The cluster's CPU figures cover only the core nodes.
func (b *bench) gatewayCosts(ctx context.Context, n int) (costs gatewayCosts, err error) {
	const connections = 300
	attachesEach, idleFor := 18, 5*time.Second // 2 × rounds × attachesEach stays below channels.per_connection
	if b.Quick {
		attachesEach, idleFor = 5, time.Second
	}
	c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return costs, err
	}
	defer c.stop()
	nodes, err := process.LocalGateways(c.dir, c.nodes, n)
	if err != nil {
		return costs, err
	}
	defer process.Kill(nodes...)
	var addrs []string
	for _, g := range nodes {
		if err := g.Start(b.Bin); err != nil {
			return costs, err
		}
		addrs = append(addrs, g.Client)
	}
	for _, g := range nodes {
		if err := g.AwaitReady(ctx); err != nil {
			return costs, err
		}
	}
	conns, err := open(ctx, addrs, connections, 4<<10, func(i int) string { return fmt.Sprint("bench:warm-", i) }, nil)
	if err != nil {
		return costs, err
	}
	defer conns.Close()
	if err := sleep(ctx, time.Second); err != nil { // for the commits that follow the joins
		return costs, err
	}
	used, took, err := c.during(func() error { return sleep(ctx, idleFor) })
	if err != nil {
		return costs, err
	}
	costs = gatewayCosts{gateways: n, idle: used.Seconds() / took.Seconds()}

	var paced, saturated []time.Duration
	for round := range 2 * rounds {
		interval, results := time.Second/pacedAttaches, &paced
		if round%2 == 1 {
			interval, results = 0, &saturated
		}
		used, _, err := c.during(func() error { return attachFresh(ctx, conns, round, attachesEach, interval) })
		if err != nil {
			return costs, err
		}
		*results = append(*results, used/time.Duration(connections*attachesEach))
	}
	costs.paced, costs.saturated = middle(paced), middle(saturated)
	return costs, nil
}

// attachFresh has every connection attach to n new channels. Attaches are spaced by interval, over all connections.
func attachFresh(ctx context.Context, conns load.Fleet, round, n int, interval time.Duration) error {
	var next atomic.Int64
	start := time.Now()
	return each(ctx, conns, func(ctx context.Context, c *load.Client) error {
		for range n {
			i := next.Add(1)
			time.Sleep(time.Until(start.Add(time.Duration(i) * interval)))
			if err := c.Attach(ctx, fmt.Sprintf("bench:first-%d-%d", round, i)); err != nil {
				return err
			}
		}
		return nil
	})
}
