package main

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"time"

	"innkeeper/cmd/internal/load"
)

// feed is one connection that publishes a price to each of its channels in every round.
type feed struct {
	channels, perSecond int
	conflates           bool
}

// conflation measures how late the prices of a feed arrive, with an interval of one second. The larger feeds reach the bound on a
// connection's held publishes. The last one has no conflation, and shows whether the machine can process that rate at all.
func (b *bench) conflation(ctx context.Context) error {
	feeds, seconds := []feed{{100, 10, true}, {5000, 2, true}, {5000, 10, true}, {5000, 10, false}}, 12
	if b.Quick {
		feeds, seconds = feeds[:1], 1
	}
	for _, f := range feeds {
		if err := b.measureFeed(ctx, f, seconds); err != nil {
			return fmt.Errorf("%d channels, %d times per second: %w", f.channels, f.perSecond, err)
		}
	}
	return nil
}

func (b *bench) measureFeed(ctx context.Context, f feed, seconds int) error {
	const viewers = 100
	t := messageTuning(false)
	t.conflates = f.conflates
	c, err := b.start(ctx, 1, t)
	if err != nil {
		return err
	}
	defer c.stop()

	rounds, origin := seconds*f.perSecond, time.Now()
	values, lastValues := load.NewCounters(viewers), load.NewCounters(viewers)
	var late load.Latencies // of the last values
	subs, err := open(ctx, c.client, viewers, peerBuffer, func(i int) string { return fmt.Sprint("prices:", (i+1)*f.channels/viewers-1) },
		func(i int, payload []byte) {
			values.Add(i)
			_, rest, isLast := bytes.Cut(payload, []byte("last@"))
			due, _, _ := bytes.Cut(rest, []byte(" "))
			if ns, err := strconv.ParseInt(string(due), 10, 64); isLast && err == nil {
				late.Add(time.Since(origin) - time.Duration(ns))
				lastValues.Add(i)
			}
		})
	if err != nil {
		return err
	}
	defer subs.Close()
	publisher, err := connect(ctx, c.client[0], 16<<10, nil)
	if err != nil {
		return err
	}
	defer publisher.Close()

	used, took, err := c.during(func() error {
		if err := f.publish(publisher, rounds, origin); err != nil {
			return err
		}
		return lastValues.Await(ctx, 1, subs.Ended)
	})
	if err != nil {
		return err
	}
	b.atMost(fmt.Sprintf("Delay of the last price: %d channels, %d times per second, conflation %t; %d of %d values per viewer, %.0f%% of a core",
		f.channels, f.perSecond, f.conflates, values.Total()/viewers, rounds, 100*used.Seconds()/took.Seconds()), late.Max().Seconds(), "s", 1)
	return nil
}

// publish sends the rounds. The last one has the time at which it was due, so that the delay includes a publisher that was held back.
func (f feed) publish(publisher *load.Client, rounds int, origin time.Time) error {
	start := time.Now()
	for round := range rounds {
		due := start.Add(time.Duration(round) * time.Second / time.Duration(f.perSecond))
		time.Sleep(time.Until(due))
		price := strconv.Itoa(round)
		if round == rounds-1 {
			price = fmt.Sprintf("last@%d ", due.Sub(origin))
		}
		for i := range f.channels {
			if err := publisher.Publish(fmt.Sprint("prices:", i), price); err != nil {
				return err
			}
		}
	}
	return nil
}
