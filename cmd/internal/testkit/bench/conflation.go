package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"innkeeper/cmd/internal/load"
)

// feed is one connection that publishes a price to each of its channels in every round.
type feed struct{ channels, perSecond int }

// feedResult describes one run of a feed.
type feedResult struct {
	late   time.Duration // the longest delay of a last price
	values int64         // per viewer
	cores  float64
}

// conflation measures how much later the last price of a feed arrives with an interval of one second than without conflation. The larger
// feeds reach the bound on a connection's held publishes, and the largest needs about one core.
func (b *bench) conflation(ctx context.Context) error {
	feeds, seconds := []feed{{100, 10}, {5000, 2}, {5000, 10}}, 12
	if b.Quick {
		feeds, seconds = feeds[:1], 1
	}
	for _, f := range feeds {
		name, rounds := fmt.Sprintf("%d channels, %d times per second", f.channels, f.perSecond), seconds*f.perSecond
		plain, plainErr := b.measureFeed(ctx, f, rounds, false)
		conflated, conflatedErr := b.measureFeed(ctx, f, rounds, true)
		if err := errors.Join(plainErr, conflatedErr); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		b.atMost(fmt.Sprintf("Delay that conflation adds to the last price, %s (%.2f s instead of %.2f s, %d of %d values, %.2f cores)",
			name, conflated.late.Seconds(), plain.late.Seconds(), conflated.values, rounds, conflated.cores),
			max(conflated.late-plain.late, 0).Seconds(), "s", 1)
	}
	return nil
}

func (b *bench) measureFeed(ctx context.Context, f feed, rounds int, conflates bool) (r feedResult, err error) {
	const viewers = 100
	t := messageTuning(false)
	t.conflates = conflates
	c, err := b.start(ctx, 1, t)
	if err != nil {
		return r, err
	}
	defer c.stop()

	origin := time.Now()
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
		return r, err
	}
	defer subs.Close()
	publisher, err := connect(ctx, c.client[0], 16<<10, nil)
	if err != nil {
		return r, err
	}
	defer publisher.Close()

	used, took, err := c.during(func() error {
		if err := f.publish(publisher, rounds, origin); err != nil {
			return err
		}
		return lastValues.Await(ctx, 1, subs.Ended)
	})
	if err != nil {
		return r, err
	}
	return feedResult{late.Max(), values.Total() / viewers, used.Seconds() / took.Seconds()}, nil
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
