package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"innkeeper/cmd/internal/load"
)

// size is one size of a kind of work, and how to measure what one unit of it costs.
type size struct {
	n       int
	measure func() (time.Duration, error)
}

// growth measures whether a unit of work costs more when there is more of it.
func (b *bench) growth(ctx context.Context) error {
	for _, part := range []func(context.Context) error{b.moreSubscribers, b.moreChannels, b.moreOpen} {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// same measures all sizes in turns, and compares the median of each with that of the first.
func (b *bench) same(metric string, sizes []size) error {
	took := make([][]time.Duration, len(sizes))
	for range rounds {
		for i, s := range sizes {
			one, err := s.measure()
			if err != nil {
				return fmt.Errorf("%s, %d: %w", metric, s.n, err)
			}
			took[i] = append(took[i], one)
		}
	}
	var names, costs []string
	worst, first := 0.0, middle(took[0])
	for i, s := range sizes {
		cost := middle(took[i])
		names, costs = append(names, thousands(s.n)), append(costs, fmt.Sprintf("%.3g", micros(cost)))
		worst = max(worst, float64(cost)/float64(first))
	}
	b.add(row{fmt.Sprintf(metric, strings.Join(names, " / ")), strings.Join(costs, " / ") + " µs", "≤ 1.3 × the first", met(worst <= 1.3)})
	return nil
}

func thousands(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%d,%03d", n/1000, n%1000)
}

// moreSubscribers publishes on channels with few and with many subscribers, as fast as it goes.
func (b *bench) moreSubscribers(ctx context.Context) error {
	counts, deliveries := []int{100, 1000, 10_000}, 500_000
	if b.Quick {
		counts, deliveries = []int{10, 100, 1000}, 20_000
	}
	c, err := b.start(ctx, 1, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	var sizes []size
	for _, n := range counts {
		f, err := startFanout(ctx, c, fmt.Sprintf("bench:fanout-%d", n), n, nil)
		if err != nil {
			return err
		}
		defer f.close()
		if err := f.closedLoop(ctx, 20, b.Window); err != nil { // warm
			return err
		}
		sizes = append(sizes, size{n, func() (time.Duration, error) {
			messages := deliveries / n
			used, _, err := c.during(func() error { return f.closedLoop(ctx, messages, b.Window) })
			return used / time.Duration(messages*n), err
		}})
	}
	return b.same("as fast as it goes, one channel with %s subscribers: CPU of a delivery", sizes)
}

// moreChannels publishes at the same pace on few and on many channels. Their subscribers are on a hundred connections at most, since
// what connections cost is another question.
func (b *bench) moreChannels(ctx context.Context) error {
	const connections, rate = 100, 3000
	counts, messages := []int{20, 200, 2000, 20_000}, 20_000
	if b.Quick {
		counts, messages = []int{20, 200, 2000}, 2000
	}
	c, err := b.start(ctx, 1, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	pub, err := connect(ctx, c.client[0], 16<<10, nil)
	if err != nil {
		return err
	}
	defer pub.Close()
	var sizes []size
	for _, n := range counts {
		name := func(ch int) string { return fmt.Sprintf("bench:of-%d-%d", n, ch) }
		received := load.NewCounters(min(n, connections))
		subs, err := open(ctx, c.client, len(received), 4<<10, func(int) string { return "" }, func(i int, _ []byte) { received.Add(i) })
		if err != nil {
			return err
		}
		defer subs.Close()
		err = load.InParallel(ctx, len(subs), func(ctx context.Context, i int) error {
			for ch := i; ch < n; ch += len(subs) {
				if err := subs[i].Attach(ctx, name(ch)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		sent := 0
		publish := func(messages int) error {
			start := time.Now()
			for i := range messages {
				time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / rate)))
				if err := pub.Publish(name(sent%n), payload); err != nil {
					return err
				}
				sent++
			}
			return received.Await(ctx, int64(sent/len(subs)), subs.Ended)
		}
		if err := publish(n); err != nil { // warm: the first message makes room for history
			return err
		}
		sizes = append(sizes, size{n, func() (time.Duration, error) {
			used, _, err := c.during(func() error { return publish(messages) })
			return used / time.Duration(messages), err
		}})
	}
	return b.same("3,000 messages/s on %s channels with a subscriber each: CPU of a message", sizes)
}

// moreOpen attaches to fresh channels while few and while many others are open.
func (b *bench) moreOpen(ctx context.Context) error {
	const connections = 64
	counts, cycles := []int{1000, 10_000, 100_000}, 6400
	if b.Quick {
		counts, cycles = []int{100, 1000, 10_000}, 640
	}
	var sizes []size
	for _, n := range counts {
		c, err := b.start(ctx, 1, tuning{vacatedDelay: 50 * time.Millisecond, idleClose: 10 * time.Minute, retention: 2 * time.Minute})
		if err != nil {
			return err
		}
		defer c.stop()
		conns, err := open(ctx, c.client, connections, 4<<10, func(int) string { return "" }, nil)
		if err != nil {
			return err
		}
		defer conns.Close()
		if err := openChannels(ctx, conns[:8], "open", n); err != nil {
			return err
		}
		round := 0
		sizes = append(sizes, size{n, func() (time.Duration, error) {
			round++
			used, _, err := c.during(func() error {
				err := load.InParallel(ctx, connections, func(ctx context.Context, i int) error {
					for k := range cycles / connections {
						if err := cycle(ctx, conns[i], fmt.Sprintf("bench:cycle-%d-%d-%d", round, i, k)); err != nil {
							return err
						}
					}
					return nil
				})
				if err != nil {
					return err
				}
				return sleep(ctx, 200*time.Millisecond) // vacated belongs to the cycle
			})
			return used / time.Duration(cycles), err
		}})
	}
	return b.same("attach + detach of a fresh channel while %s others are open: CPU", sizes)
}
