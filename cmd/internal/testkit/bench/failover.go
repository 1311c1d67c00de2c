package main

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// failoverChannelsEach is below the limit of channels per connection.
const failoverChannelsEach = 200

// failover kills the leader of three nodes while one app has many occupied channels, and measures how long publishes wait. All clients
// are on the other two nodes.
func (b *bench) failover(ctx context.Context) error {
	sizes := []int{20_000, 200_000, 1_000_000}
	if b.Quick {
		sizes = []int{2000}
	}
	for _, channels := range sizes {
		f, err := b.failoverWith(ctx, channels)
		if err != nil {
			return fmt.Errorf("%d channels: %w", channels, err)
		}
		what := fmt.Sprintf("leader killed with %d occupied channels: ", channels)
		b.atMost(what+"longest wait of a publish", f.wait.Seconds(), "s", 2)
		b.note(what+"until a new leader; CPU of the other nodes before and after that",
			fmt.Sprintf("%.2f s; %.2f s, %.2f s", f.election.Seconds(), f.electionCPU.Seconds(), (f.cpu-f.electionCPU).Seconds()), "–")
	}
	return nil
}

// failoverFigures are measured from the kill. No partition can move before the election has ended.
type failoverFigures struct{ wait, cpu, election, electionCPU time.Duration }

func (b *bench) failoverWith(ctx context.Context, channels int) (f failoverFigures, err error) {
	c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return f, err
	}
	defer c.stop()
	defer process.Kill(c.nodes...) // handing over the channels would take longer than the measurement
	if _, err := c.awaitBalance(ctx); err != nil {
		return f, err
	}
	leader, err := c.leads(ctx)
	if err != nil {
		return f, err
	}
	survivors := &cluster{nodes: slices.Delete(slices.Clone(c.nodes), leader, leader+1), client: slices.Delete(slices.Clone(c.client), leader, leader+1)}
	conns, err := open(ctx, survivors.client, channels/failoverChannelsEach, 4<<10, func(int) string { return "" }, nil)
	if err != nil {
		return f, err
	}
	defer conns.Close()
	var next atomic.Int64
	if err := each(ctx, conns, func(ctx context.Context, client *load.Client) (err error) {
		for i := 0; i < failoverChannelsEach && err == nil; i++ {
			err = client.Attach(ctx, fmt.Sprint("occupied:", next.Add(1)))
		}
		return err
	}); err != nil {
		return f, err
	}
	probe, err := connect(ctx, survivors.client[0], 4<<10, nil)
	if err != nil {
		return f, err
	}
	defer probe.Close()
	if err := sleep(ctx, 3*time.Second); err != nil {
		return f, err
	}
	stopProfiles := b.profile(ctx, fmt.Sprint("failover-", channels), survivors.nodes)
	defer stopProfiles()
	process.Kill(c.nodes[leader])
	f.cpu, f.wait, err = survivors.during(func() (err error) {
		for i := range min(1000, channels) { // enough for every partition
			if err := probe.Publish(fmt.Sprint("occupied:", 1+i), "x"); err != nil {
				return err
			}
		}
		if f.electionCPU, f.election, err = survivors.during(func() error { return awaitLeader(ctx, survivors) }); err != nil {
			return err
		}
		return probe.AwaitAcks(ctx, 0)
	})
	return f, err
}

func awaitLeader(ctx context.Context, c *cluster) error {
	for {
		if _, err := c.leads(ctx); err == nil {
			return nil
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
}
