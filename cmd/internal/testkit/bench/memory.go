package main

import (
	"context"
	"fmt"
	"time"

	"innkeeper/cmd/internal/load"
)

// settle is how long a server may clean up before its memory is read.
const settle = 5 * time.Second

// connections measures resident memory per idle connection, each attached to a channel of its own, and the CPU that it takes to
// connect and attach them.
func (b *bench) connections(ctx context.Context) error {
	n := 8000
	if b.Quick {
		n = 1000
	}
	c, err := b.start(ctx, 1, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	// A few connections first: what the first of them cause once is no cost of each.
	warm, err := open(ctx, c.client, 50, 1<<10, func(i int) string { return fmt.Sprintf("bench:warm-%d", i) }, nil)
	if err != nil {
		return err
	}
	defer warm.Close()
	var used time.Duration
	grown, err := b.grown(ctx, c, func() (func() error, error) {
		var f load.Fleet
		var err error
		if used, _, err = c.during(func() error {
			f, err = open(ctx, c.client, n, 1<<10, func(i int) string { return fmt.Sprintf("bench:idle-%d", i) }, nil)
			return err
		}); err != nil {
			return nil, err
		}
		return func() error { defer f.Close(); return f.Ended() }, nil
	})
	if err != nil {
		return err
	}
	b.atMost("connect + attach, each to a channel of its own: CPU of the node", micros(used)/float64(n), "µs", 200)
	floor, _, err := greetedCost(ctx, b.Dir, n, 0)
	if err != nil {
		return err
	}
	b.note("the same answers from a bare server", fmt.Sprintf("%.3g µs", micros(floor)), "–")
	b.atMost(fmt.Sprintf("resident memory per idle connection attached to a channel of its own (%d)", n), float64(grown)/float64(n)/1024, "KB", 16)
	return nil
}

// channels measures resident memory per idle open channel, opened by one publish and attached by nobody: the channel
// itself, and the channel with its last message kept for those who come back.
func (b *bench) channels(ctx context.Context) error {
	if err := b.channelsKeeping(ctx, 0, "resident memory per idle open channel (%d)"); err != nil {
		return err
	}
	return b.channelsKeeping(ctx, 2*time.Minute, "the same, each with one message in its history (%d)")
}

func (b *bench) channelsKeeping(ctx context.Context, retention time.Duration, metric string) error {
	n := 100_000
	if b.Quick {
		n = 20_000
	}
	c, err := b.start(ctx, 1, idleTuning(retention))
	if err != nil {
		return err
	}
	defer c.stop()
	each, err := b.idleChannelKB(ctx, c, n)
	if err != nil {
		return err
	}
	if retention > 0 {
		b.note(fmt.Sprintf(metric, n), fmt.Sprintf("%.2f KB", each), "–")
		return nil
	}
	b.atMost(fmt.Sprintf(metric, n), each, "KB", 1)
	return nil
}

func idleTuning(retention time.Duration) tuning {
	return tuning{vacatedDelay: 5 * time.Second, idleClose: 10 * time.Minute, retention: retention}
}

// idleChannelKB opens n channels, and returns the growth of resident memory for each.
func (b *bench) idleChannelKB(ctx context.Context, c *cluster, n int) (float64, error) {
	pubs, err := open(ctx, c.client, 8, 16<<10, func(int) string { return "" }, nil)
	if err != nil {
		return 0, err
	}
	defer pubs.Close()
	if err := openChannels(ctx, pubs, "warm", 1000); err != nil {
		return 0, err
	}
	growth, err := b.grown(ctx, c, func() (func() error, error) {
		return pubs.Ended, openChannels(ctx, pubs, "open", n)
	})
	return float64(growth) / float64(n) / 1024, err
}

// openChannels opens n channels by a message to each.
func openChannels(ctx context.Context, pubs load.Fleet, prefix string, n int) error {
	const window = 64
	return load.InParallel(ctx, len(pubs), func(ctx context.Context, p int) error {
		for i := p; i < n; i += len(pubs) {
			if err := pubs[p].Publish(fmt.Sprintf("bench:%s-%d", prefix, i), "x"); err != nil {
				return err
			}
			if err := pubs[p].AwaitAcks(ctx, window); err != nil {
				return err
			}
		}
		return pubs[p].AwaitAcks(ctx, 0)
	})
}

// grown is by how many bytes a server's resident memory grew through what fill did. check is called afterwards.
func (b *bench) grown(ctx context.Context, c *cluster, fill func() (check func() error, err error)) (int64, error) {
	if err := sleep(ctx, settle); err != nil {
		return 0, err
	}
	before, err := c.nodes[0].Process().Memory()
	if err != nil {
		return 0, err
	}
	check, err := fill()
	if err != nil {
		return 0, err
	}
	if err := sleep(ctx, settle); err != nil {
		return 0, err
	}
	after, err := c.nodes[0].Process().Memory()
	if err != nil {
		return 0, err
	}
	b.progress("resident memory went from %d MB to %d MB", before>>20, after>>20)
	return after - before, check()
}
