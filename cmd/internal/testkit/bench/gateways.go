package main

import (
	"context"
	"fmt"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// gatewayCosts is the CPU that three core nodes use together with some number of gateway nodes.
type gatewayCosts struct {
	gateways int
	idle     float64       // share of one CPU
	attach   time.Duration // per first attach, beyond the idle cost
	total    time.Duration // per first attach, including the idle cost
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
		idle, attach := fmt.Sprintf("%.1f %% of a CPU", 100*costs.idle), fmt.Sprintf("%.0f µs (%.0f µs without the idle cost)", micros(costs.total), micros(costs.attach))
		idleRow := row{fmt.Sprintf("3 core and %d gateway nodes: idle CPU of the core nodes", n), idle, "–", "–"}
		attachRow := row{fmt.Sprintf("3 core and %d gateway nodes: core CPU per first attach", n), attach, "–", "–"}
		if i == 0 {
			first = costs
		} else {
			linear := first.idle * float64(n) / float64(first.gateways)
			idleRow.target, idleRow.met = fmt.Sprintf("≤ %.1f %% (linear)", 100*linear), met(costs.idle <= linear)
			attachRow.target, attachRow.met = fmt.Sprintf("≤ %.0f µs (+30 %%)", 1.3*micros(first.total)), met(float64(costs.total) <= 1.3*float64(first.total))
		}
		b.add(idleRow)
		b.add(attachRow)
	}
	return nil
}

// gatewayCosts attaches to fresh channels as fast as possible, through the same number of connections whatever the number of gateway
// nodes. The cluster's CPU figures cover only the core nodes.
func (b *bench) gatewayCosts(ctx context.Context, n int) (costs gatewayCosts, err error) {
	const connections = 300
	attachesEach, idleFor := 30, 5*time.Second // rounds × attachesEach stays below channels.per_connection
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

	var totals, attaches []time.Duration
	for round := range rounds {
		used, took, err := c.during(func() error { return attachFresh(ctx, conns, round, attachesEach) })
		if err != nil {
			return costs, err
		}
		count := time.Duration(connections * attachesEach)
		totals, attaches = append(totals, used/count), append(attaches, (used-time.Duration(costs.idle*float64(took)))/count)
	}
	costs.total, costs.attach = middle(totals), middle(attaches)
	return costs, nil
}

// attachFresh has all connections attach to n new channels each, at the same time.
func attachFresh(ctx context.Context, conns load.Fleet, round, n int) error {
	return each(ctx, conns, func(ctx context.Context, c *load.Client) error {
		for k := range n {
			if err := c.Attach(ctx, fmt.Sprintf("bench:first-%d-%p-%d", round, c, k)); err != nil {
				return err
			}
		}
		return nil
	})
}
