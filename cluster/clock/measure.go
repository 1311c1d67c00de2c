package clock

import (
	"context"
	"encoding/binary"
	"fmt"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/tick"
)

const (
	measureEvery = time.Second
	// startEvery is the pause between rounds until the clock has settled.
	startEvery = 25 * time.Millisecond
	askTimeout = 2 * time.Second
	// settleTimeout is how long a starting node waits for more clocks when those that answer do not form an agreeing majority.
	settleTimeout = 3 * time.Second
	// offsetMax caps offsets, so that sums and differences of them cannot overflow.
	offsetMax = 140 * 365 * 24 * time.Hour
)

// Run measures the clocks until ctx ends.
func (c *Clock) Run(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for sleep.Until(ctx, timer.C) {
		c.measure(ctx)
		if c.Settled() {
			timer.Reset(tick.Until(time.Now(), measureEvery))
		} else {
			timer.Reset(startEvery)
		}
	}
}

// reply is the outcome of asking one peer.
type reply struct {
	sample
	err error
}

// measure runs one round. It updates the estimate after each reply, so that a slow peer delays nothing.
func (c *Clock) measure(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	electors := c.cfg.Electors()
	peers, start := c.cfg.Peers(), c.read()
	replies := make(chan reply, len(peers))
	for _, node := range peers {
		go func() { replies <- c.ask(ctx, node, start) }()
	}

	previous := c.rebase(start)
	samples := []sample{{node: c.cfg.Node}}
	for range peers {
		if r := <-replies; r.err == nil {
			samples = append(samples, r.sample)
			if e := previous.next(electors, samples); e.synchronized && !previous.synchronized {
				c.publish(e, start)
			}
		}
	}
	e := previous.next(electors, samples)
	c.publish(e, start)

	if len(samples) == 1 {
		c.heardSince = time.Time{}
	} else if c.heardSince.IsZero() {
		c.heardSince = start.monotonic
	} else if time.Since(c.heardSince) >= settleTimeout {
		c.settle()
	}
	if c.Settled() {
		offsets := make(map[string]time.Duration, len(samples))
		for _, s := range samples {
			offsets[s.node] = s.wall.nearest(e.now) - e.now // the smallest offset that the reading proves
		}
		c.offsets.Store(&offsets)
		if len(electors) > 0 { // before a cluster exists, no clocks could form a majority
			c.reporter.report(offsets, e.synchronized, start.monotonic)
		}
	}
}

// rebase returns the current estimate as offsets from the local wall clock at another instant.
func (c *Clock) rebase(to instant) estimate {
	s := c.state.Load()
	if s == nil {
		return estimate{}
	}
	e := s.estimate
	if elapsed, stepped := c.elapsed(s.at, to.monotonic, to.wall); stepped || e.now != 0 {
		shift := offsetOf(s.at.wall.Add(elapsed), to)
		e.now, e.earliest = capped(e.now+shift), capped(e.earliest+shift)
	}
	return e
}

func (c *Clock) publish(e estimate, at instant) {
	c.state.Store(&state{e, at})
	if e.synchronized {
		c.settle()
	}
}

func (c *Clock) settle() {
	if !c.Settled() {
		close(c.settled)
	}
}

// answerBytes is the length of an answer: the wall clock and the cluster time, each in Unix microseconds. The cluster time is
// zero unless the node is synchronized. Later versions may append fields.
const answerBytes = 16

// Answer returns this node's reply to a peer's Config.Ask.
func (c *Clock) Answer() []byte {
	var cluster int64
	if c.Synchronized() {
		cluster = c.Now().UnixMicro()
	}
	answer := binary.LittleEndian.AppendUint64(nil, uint64(c.skewed(time.Now()).UnixMicro()))
	return binary.LittleEndian.AppendUint64(answer, uint64(cluster))
}

// ask reads a peer's clocks. The peer read them at some point between start and the arrival of its answer.
func (c *Clock) ask(ctx context.Context, node string, start instant) reply {
	r := reply{sample: sample{node: node}}
	answer, err := c.cfg.Ask(ctx, node)
	if err == nil && len(answer) < answerBytes {
		err = fmt.Errorf("clock reading has %d bytes, want %d", len(answer), answerBytes)
	}
	if r.err = err; err != nil {
		return r
	}
	roundTrip := c.since(start)
	bounds := func(micros uint64) interval {
		offset := offsetOf(time.UnixMicro(int64(micros)), start)
		return interval{offset - roundTrip, offset}
	}
	r.wall = bounds(binary.LittleEndian.Uint64(answer))
	if micros := binary.LittleEndian.Uint64(answer[8:]); micros != 0 {
		r.cluster = new(bounds(micros))
	}
	return r
}

func offsetOf(t time.Time, from instant) time.Duration { return capped(t.Sub(from.wall)) }

func capped(d time.Duration) time.Duration { return interval{-offsetMax, offsetMax}.nearest(d) }
