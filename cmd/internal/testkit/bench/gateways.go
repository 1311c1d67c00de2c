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

// attachLoad is a rate of first attaches, and how many each connection makes in one round.
type attachLoad struct {
	perSecond    int // 0 is as fast as possible
	attachesEach int // rounds × the sum over all loads stays below channels.per_connection
}

// attachLoads are the same for every number of gateway nodes. The cost of an attach falls as the rate rises, because more attaches
// share a Raft commit, so only figures at the same rate can be compared.
var attachLoads = []attachLoad{{500, 4}, {1000, 7}, {1500, 10}, {0, 18}}

// gatewayCosts is the CPU that three core nodes use together, with some number of gateway nodes.
type gatewayCosts struct {
	gateways int
	idle     float64      // share of one CPU
	attaches []attachCost // by load
}

type attachCost struct {
	cpu, interval time.Duration // per first attach; cpu includes the idle cost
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
		for j, cost := range costs.attaches {
			reached := 1 / cost.interval.Seconds()
			if rate := attachLoads[j].perSecond; rate > 0 {
				metric := fmt.Sprintf("%sper first attach at %d/s (reached %.0f/s)", title, rate, reached)
				b.atMost(metric, micros(cost.cpu), "µs", math.Round(1.3*micros(first.attaches[j].cpu)))
			} else {
				b.note(title+"per first attach at maximum throughput", fmt.Sprintf("%.0f µs at %.0f/s", micros(cost.cpu), reached), "–")
			}
		}
	}
	return nil
}

// gatewayCosts attaches to fresh channels through the same number of connections, whatever the number of gateway
// nodes. The cluster's CPU figures cover only the core nodes, which have half of the CPUs to themselves.
func (b *bench) gatewayCosts(ctx context.Context, n int) (costs gatewayCosts, err error) {
	const connections = 300
	loads, idleFor := attachLoads, 5*time.Second
	if b.Quick {
		loads, idleFor = loads[:1], time.Second
	}
	cpus, err := splitCPUs()
	if err != nil {
		return costs, err
	}
	defer runOn(&cpus.all)
	if err := runOn(&cpus.first); err != nil {
		return costs, err
	}
	c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return costs, err
	}
	defer c.stop()
	if err := runOn(&cpus.second); err != nil {
		return costs, err
	}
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

	for i, l := range loads {
		var cpu, intervals []time.Duration
		for round := range rounds {
			used, took, err := c.during(func() error {
				return attachFresh(ctx, conns, i*rounds+round, l)
			})
			if err != nil {
				return costs, err
			}
			attaches := time.Duration(connections * l.attachesEach)
			cpu, intervals = append(cpu, used/attaches), append(intervals, took/attaches)
		}
		costs.attaches = append(costs.attaches, attachCost{middle(cpu), middle(intervals)})
	}
	return costs, nil
}

// attachFresh has every connection attach to new channels. Attaches are evenly spaced over all connections.
func attachFresh(ctx context.Context, conns load.Fleet, round int, l attachLoad) error {
	var interval time.Duration
	if l.perSecond > 0 {
		interval = time.Second / time.Duration(l.perSecond)
	}
	var next atomic.Int64
	start := time.Now()
	return each(ctx, conns, func(ctx context.Context, c *load.Client) error {
		for range l.attachesEach {
			i := next.Add(1)
			time.Sleep(time.Until(start.Add(time.Duration(i) * interval)))
			if err := c.Attach(ctx, fmt.Sprintf("bench:first-%d-%d", round, i)); err != nil {
				return err
			}
		}
		return nil
	})
}
