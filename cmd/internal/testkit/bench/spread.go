package main

import (
	"context"
	"fmt"
	"time"

	"innkeeper/cmd/internal/load"
)

// spread publishes on many channels with a subscriber on each of three nodes: most of the deliveries cross a link.
func (b *bench) spread(ctx context.Context) error {
	const channels, rate = 200, 10 // messages per second and channel
	seconds := 10
	if b.Quick {
		seconds = 3
	}
	c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	idle, idleTook, err := c.during(func() error { return sleep(ctx, 2*time.Second) })
	if err != nil {
		return err
	}
	run, err := startSpread(ctx, c, channels, 3)
	if err != nil {
		return err
	}
	defer run.close()
	if err := run.paced(ctx, rate, rate); err != nil { // warm
		return err
	}
	used, took, err := c.during(func() error { return run.paced(ctx, rate*seconds, rate) })
	if err != nil {
		return err
	}
	deliveries := 3 * channels * rate * seconds
	b.progress("200 × 3 over three nodes: %d deliveries in %v; the idle cluster uses %.1f %% of a CPU", deliveries, took.Round(time.Millisecond), 100*idle.Seconds()/idleTook.Seconds())
	b.atMost(fmt.Sprintf("%d channels × 3 subscribers over three nodes, %d messages/s each: CPU per delivery, all nodes", channels, rate),
		micros(used)/float64(deliveries), "µs", 25)

	rounds := 20 * rate * seconds
	used, took, err = c.during(func() error { return run.closedLoop(ctx, rounds, spreadWindow) })
	if err != nil {
		return err
	}
	deliveries = 3 * channels * rounds
	b.progress("200 × 3 over three nodes: %d deliveries in %v, %.0f/s", deliveries, took.Round(time.Millisecond), float64(deliveries)/took.Seconds())
	b.atMost(fmt.Sprintf("%d channels × 3 subscribers over three nodes, as fast as it goes (window %d each): CPU per delivery, all nodes", channels, spreadWindow),
		micros(used)/float64(deliveries), "µs", 25)
	return nil
}

// spreadWindow is how many messages of a channel may be on their way when it goes as fast as it can.
const spreadWindow = 4

// spreadRun is three publishers and some subscribers of each channel, on all nodes; a round is a message on each channel.
type spreadRun struct {
	channels int
	each     int // subscribers of a channel
	pubs     load.Fleet
	received load.Counters // those of a channel are neighbours
	name     func(ch int) string
	broken   func() error
	close    func()
	rounds   int
}

// startSpread connects subscribers and publishers to all nodes.
func startSpread(ctx context.Context, c *cluster, channels, each int) (*spreadRun, error) {
	// Subscriber i listens to channel i/each on the next node: one connection each, so that no write serves two.
	name := func(i int) string { return fmt.Sprintf("bench:spread-%d", i) }
	received := load.NewCounters(each * channels)
	subs, err := open(ctx, c.client, each*channels, 4<<10, func(i int) string { return name(i / each) }, func(i int, _ []byte) { received.Add(i) })
	if err != nil {
		return nil, err
	}
	pubs, err := open(ctx, c.client, 3, 16<<10, func(int) string { return "" }, nil)
	if err != nil {
		subs.Close()
		return nil, err
	}
	return &spreadRun{
		channels: channels, each: each, pubs: pubs, received: received, name: name,
		broken: func() error {
			if err := pubs.Ended(); err != nil {
				return err
			}
			return subs.Ended()
		},
		close: func() { pubs.Close(); subs.Close() },
	}, nil
}

// publish sends a message on a channel. The publisher changes from round to round: near the owner and far from it.
func (s *spreadRun) publish(ch int) error {
	return s.pubs[(ch+s.rounds)%len(s.pubs)].Publish(s.name(ch), payload)
}

// paced publishes evenly: so many rounds, rate of them a second.
func (s *spreadRun) paced(ctx context.Context, rounds, rate int) error {
	start, step := time.Now(), time.Second/time.Duration(s.channels*rate)
	for i := range rounds * s.channels {
		time.Sleep(time.Until(start.Add(time.Duration(i) * step)))
		ch := i % s.channels
		if err := s.publish(ch); err != nil {
			return err
		}
		if ch == s.channels-1 {
			s.rounds++
		}
	}
	return s.received.Await(ctx, int64(s.rounds), s.broken)
}

// closedLoop publishes as fast as the slowest subscriber of each channel allows.
func (s *spreadRun) closedLoop(ctx context.Context, rounds, window int) error {
	for range rounds {
		for ch := range s.channels {
			if err := s.received[s.each*ch:][:s.each].Await(ctx, int64(s.rounds-window+1), s.broken); err != nil {
				return err
			}
			if err := s.publish(ch); err != nil {
				return err
			}
		}
		s.rounds++
	}
	return s.received.Await(ctx, int64(s.rounds), s.broken)
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
