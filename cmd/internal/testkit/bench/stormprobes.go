package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"
)

const (
	probeChannels = 60
	probeInterval = 5 * time.Millisecond // between two messages of all probes together
)

// stormProbes measures the latency from publish to delivery. Each channel has a publisher on one node and a subscriber on another.
// Messages are sent on a fixed schedule, and latency counts from the scheduled time, so a stall cannot hide by slowing the sender.
type stormProbes struct {
	mu        sync.Mutex
	ready     int
	scheduled []time.Time     // by message number
	latency   []time.Duration // likewise; 0 until the message is delivered
}

// run publishes from the moment that all probes are ready until ctx ends.
func (p *stormProbes) run(ctx context.Context, nodes [2]string) {
	var clients sync.WaitGroup
	defer clients.Wait()
	start := func(addr, channel string) *stormClient {
		c := &stormClient{home: addr, fallback: addr, channel: channel, onPublication: p.delivered}
		c.onReady, c.onInterrupted = func(bool) { p.addReady(1) }, func() { p.addReady(-1) }
		clients.Go(func() { c.run(ctx) })
		return c
	}
	var publishers [probeChannels]*stormClient
	for i := range publishers {
		publishers[i] = start(nodes[i%2], "")
		start(nodes[1-i%2], fmt.Sprint("bench:probe-", i))
	}
	for p.addReady(0) < 2*probeChannels {
		if sleep(ctx, 10*time.Millisecond) != nil {
			return
		}
	}
	for n, due := 0, time.Now(); sleep(ctx, time.Until(due)) == nil; n, due = n+1, due.Add(probeInterval) {
		p.mu.Lock()
		p.scheduled, p.latency = append(p.scheduled, due), append(p.latency, 0)
		p.mu.Unlock()
		publishers[n%probeChannels].command(fmt.Sprintf(`"publish":{"channel":"bench:probe-%d","data":%d}`, n%probeChannels, n))
	}
}

func (p *stormProbes) addReady(n int) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ready += n
	return p.ready
}

func (p *stormProbes) delivered(data []byte) {
	n, err := strconv.Atoi(string(data))
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && n >= 0 && n < len(p.latency) && p.latency[n] == 0 {
		p.latency[n] = time.Since(p.scheduled[n])
	}
}

// probeSummary describes the messages of one period. The quantiles cover those that were delivered.
type probeSummary struct {
	sent, undelivered int
	p50, p99, max     time.Duration
}

func (p *stormProbes) summary(from, to time.Time) (s probeSummary) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var delivered []time.Duration
	for n, due := range p.scheduled {
		if due.Before(from) || !due.Before(to) {
			continue
		}
		if s.sent++; p.latency[n] == 0 {
			s.undelivered++
		} else {
			delivered = append(delivered, p.latency[n])
		}
	}
	if slices.Sort(delivered); len(delivered) > 0 {
		rank := func(percent int) time.Duration { return delivered[(len(delivered)*percent+99)/100-1] }
		s.p50, s.p99, s.max = rank(50), rank(99), rank(100)
	}
	return s
}
