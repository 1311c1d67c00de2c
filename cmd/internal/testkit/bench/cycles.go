package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"innkeeper/cmd/internal/load"
)

var cycleTuning = tuning{vacatedDelay: 50 * time.Millisecond, idleClose: time.Second, retention: 2 * time.Minute}

// cycleClosing is how long the channels of the last cycles take to close, which belongs to their cost.
const cycleClosing = 1500 * time.Millisecond

// cycles attaches to fresh channels and detaches again. Each cycle is two durable state events, a channel opened and,
// a second later, closed.
func (b *bench) cycles(ctx context.Context, nodes int, target float64) error {
	connections, total := 128, 20_000
	if b.Quick {
		connections, total = 64, 3_000
	}
	c, err := b.start(ctx, nodes, cycleTuning)
	if err != nil {
		return err
	}
	defer c.stop()
	conns, err := open(ctx, c.client, connections, 4<<10, func(int) string { return "" }, nil)
	if err != nil {
		return err
	}
	defer conns.Close()

	run := cycler(ctx, c, conns)
	if err := run(total / 10); err != nil { // warm
		return err
	}
	defer b.profile(ctx, fmt.Sprint("cycles-", nodes), c.nodes)()
	var took time.Duration
	used, _, err := c.during(func() error {
		start := time.Now()
		if err := run(total); err != nil {
			return err
		}
		took = time.Since(start)
		return sleep(ctx, cycleClosing)
	})
	if err != nil {
		return err
	}
	b.progress("attach + detach on %s: %.0f cycles/s with %d connections", plural(nodes, "node"), float64(total)/took.Seconds(), connections)
	b.atMost(fmt.Sprintf("attach + detach of fresh channels with durable events, %s: CPU per cycle, all nodes", plural(nodes, "node")),
		micros(used)/float64(total), "µs", target)
	_, floor, err := greetedCost(ctx, b.Dir, connections, total/connections)
	if err != nil {
		return err
	}
	b.note("the same answers from a bare server", fmt.Sprintf("%.3g µs", micros(floor)), "–")
	return nil
}

// cycler returns a function that runs n cycles on fresh channels, and waits for their events.
func cycler(ctx context.Context, c *cluster, conns load.Fleet) func(n int) error {
	var next atomic.Int64
	return func(n int) error {
		before, err := c.lastEvent(ctx)
		if err != nil {
			return err
		}
		end := next.Load() + int64(n)
		err = each(ctx, conns, func(ctx context.Context, c *load.Client) error {
			for ctx.Err() == nil {
				i := next.Add(1)
				if i > end {
					return nil
				}
				name := fmt.Sprintf("bench:cycle-%d", i)
				if err := cycle(ctx, c, name); err != nil {
					return err
				}
			}
			return nil
		})
		next.Store(end) // each connection took one number too many
		if err != nil {
			return err
		}
		return c.awaitEvents(ctx, before+2*uint64(n))
	}
}

// cycle attaches to a channel and detaches again.
func cycle(ctx context.Context, c *load.Client, channel string) error {
	if err := c.Attach(ctx, channel); err != nil {
		return err
	}
	return c.Detach(ctx, channel)
}

// each calls fn for all connections at once and returns the first error.
func each(ctx context.Context, f load.Fleet, fn func(context.Context, *load.Client) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := make(chan struct{}, len(f))
	for _, c := range f {
		go func() {
			if err := fn(ctx, c); err != nil {
				cancel(err)
			}
			done <- struct{}{}
		}()
	}
	for range f {
		<-done
	}
	return context.Cause(ctx)
}

func plural(n int, what string) string {
	if n == 1 {
		return "one " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
