package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"innkeeper/cmd/internal/load"
)

// turnFunc measures a case's figures once.
type turnFunc func() ([]float64, error)

// peerCase is a workload of versus. It has either prepare or once.
type peerCase struct {
	name    string
	nodes   int
	figures []figure

	// prepare connects the clients of servers that are used for all rounds. end disconnects them.
	prepare func(context.Context, *broker) (turn turnFunc, end func(), err error)
	// once measures on new servers, so that no memory from an earlier round is reused.
	once func(context.Context, *broker) ([]float64, error)

	history      bool // set from --history
	needsHistory bool
	tls          bool
	heap         bool // it reads Innkeeper's metrics, so the other servers are left out
	overHTTP     bool // a backend publishes; these cases have a table of their own
	withBare     bool
	sameConfig   bool // Innkeeper starts from Centrifugo's configuration file
	maxRounds    int  // for figures that do not vary; 0 is no limit
}

func (c peerCase) includes(who contender) bool {
	switch {
	case c.overHTTP:
		return who.kind != kindBare || c.withBare
	case c.sameConfig:
		return who.kind != kindAblyDialect && who.kind != kindBare
	case c.heap:
		return who.isInnkeeper()
	case who.kind == kindBare:
		return c.withBare && (c.history || c.nodes == 1)
	}
	return who.kind != kindBun || c.nodes == 1
}

func (v *versus) cases() []peerCase {
	const steady = "600 channels × 1 subscriber, 3,000 messages/s"
	p50, p99 := figure{"p50 latency", "ms", 0, kindCentrifugo}, figure{"p99 latency", "ms", 0, kindCentrifugo}
	perMessage := []figure{{"CPU per message", "µs", 0.6, kindCentrifugo}, p50, p99}
	return []peerCase{
		{name: "connect and attach", nodes: 1, once: v.connections, figures: []figure{
			{"CPU per connection", "µs", 0.7, kindCentrifugo}, {"resident memory per idle connection with its own channel", "KB", 3, ""},
		}},
		{name: "idle TLS clients", nodes: 1, once: v.idleHeap, tls: true, heap: true, needsHistory: true, maxRounds: 1, figures: []figure{
			{"heap per connection", "KB", 6, ""},
		}},
		{name: "fan-out to 1,000 at maximum throughput", nodes: 1, prepare: v.fanout, figures: []figure{{"CPU per delivery", "µs", 1.5, kindBun}}},
		{name: "200 channels × 3 subscribers at maximum throughput", nodes: 1, prepare: v.saturated, figures: []figure{
			{"CPU per delivery", "µs", 0.6, kindCentrifugo},
		}},
		{name: steady, nodes: 1, prepare: v.steady, withBare: true, figures: perMessage},
		{name: steady, nodes: 3, prepare: v.steady, withBare: true, figures: []figure{
			{"CPU per message", "µs", 0.85, kindCentrifugo}, p50, {p99.name, "ms", 1, kindCentrifugo},
		}},
		{name: "latency of single messages", nodes: 3, prepare: v.single, withBare: true, figures: []figure{p50, {p99.name, "ms", 1, kindCentrifugo}}},
		{name: "retained messages", nodes: 1, once: v.retained, heap: true, needsHistory: true, maxRounds: 1, figures: []figure{
			{"heap per message, beside its data", "KB", 0.15, ""},
		}},
		{name: "same config.json", nodes: 1, once: v.sameConfig, sameConfig: true, needsHistory: true, figures: []figure{
			{"resident memory per idle connection", "KB", 0.1, kindCentrifugo},
			{"the same with one subscription", "KB", 0.1, kindCentrifugo},
			{"CPU per delivery to 1,000, 16 messages in flight", "µs", 0.4, kindCentrifugo},
			{"CPU per delivery to 1,000, one message at a time", "µs", 0.4, kindCentrifugo},
		}},
	}
}

func noChannel(int) string       { return "" }
func ignoreMessages(int, []byte) {}

func kilobytesEach(bytes int64, n int) float64 { return float64(bytes) / float64(n) / 1024 }

// settledMemory returns the resident memory after the servers have been idle for a moment.
func (b *broker) settledMemory(ctx context.Context) (int64, error) {
	if err := sleep(ctx, 2*time.Second); err != nil {
		return 0, err
	}
	return b.memory()
}

// connections measures clients that connect, attach to a new channel each, and stay. The CPU includes the idle time that follows.
func (v *versus) connections(ctx context.Context, b *broker) ([]float64, error) {
	warm, err := b.open(ctx, v.scaled(500), func(i int) string { return fmt.Sprint("bench:warm-", i) }, ignoreMessages)
	if err != nil {
		return nil, err
	}
	defer warm.close()
	before, err := b.settledMemory(ctx)
	if err != nil {
		return nil, err
	}
	var clients crowd
	var after int64
	n := v.scaled(v.Clients)
	used, err := b.during(n, func() (err error) {
		if clients, err = b.open(ctx, n, func(i int) string { return fmt.Sprint("bench:own-", i) }, ignoreMessages); err == nil {
			after, err = b.settledMemory(ctx)
		}
		return err
	})
	defer clients.close()
	if err != nil {
		return nil, err
	}
	return []float64{used, kilobytesEach(after-before, n)}, clients.ended()
}

// heapGrowth returns by how many bytes the memory in use grows through fill.
func heapGrowth(ctx context.Context, b *broker, fill func() error) (int64, error) {
	before, err := collectedHeap(ctx, b.cluster)
	if err == nil {
		err = fill()
	}
	if err != nil {
		return 0, err
	}
	after, err := collectedHeap(ctx, b.cluster)
	return after - before, err
}

// idleHeap measures connections without an attachment.
func (v *versus) idleHeap(ctx context.Context, b *broker) ([]float64, error) {
	warm, err := b.open(ctx, 50, noChannel, ignoreMessages)
	if err != nil {
		return nil, err
	}
	defer warm.close()
	var clients crowd
	defer func() { clients.close() }()
	n := max(v.scaled(v.Clients)/3, 1)
	grown, err := heapGrowth(ctx, b, func() (err error) {
		clients, err = b.open(ctx, n, noChannel, ignoreMessages)
		return err
	})
	return []float64{kilobytesEach(grown, n)}, err
}

// retained measures the history of 100 channels.
func (v *versus) retained(ctx context.Context, b *broker) ([]float64, error) {
	const channels = 100
	rounds := v.scaled(900) // within history_size
	r, err := startSmall(ctx, b, channels, 1)
	if err != nil {
		return nil, err
	}
	defer r.close()
	if err := r.closedLoop(ctx, 20, spreadWindow); err != nil {
		return nil, err
	}
	sentBefore := r.sentBytes
	grown, err := heapGrowth(ctx, b, func() error { return r.closedLoop(ctx, rounds, spreadWindow) })
	return []float64{kilobytesEach(grown-(r.sentBytes-sentBefore), rounds*channels)}, err
}

func (v *versus) fanout(ctx context.Context, b *broker) (turnFunc, func(), error) {
	const window = 64
	a, err := startAudience(ctx, b, v.scaled(1000))
	if err != nil {
		return nil, nil, err
	}
	if _, err := a.deliver(ctx, 2*window, window); err != nil {
		a.close()
		return nil, nil, err
	}
	return func() ([]float64, error) {
		used, err := a.deliver(ctx, 12*window, window)
		return []float64{used}, err
	}, a.close, nil
}

// warmSmall is startSmall, followed by some messages on each channel.
func warmSmall(ctx context.Context, b *broker, channels, each int) (*smallRun, error) {
	r, err := startSmall(ctx, b, channels, each)
	if err != nil {
		return nil, err
	}
	if err := r.closedLoop(ctx, 5, 1); err != nil {
		r.close()
		return nil, err
	}
	return r, nil
}

func (v *versus) saturated(ctx context.Context, b *broker) (turnFunc, func(), error) {
	const channels, each = 200, 3
	r, err := warmSmall(ctx, b, channels, each)
	if err != nil {
		return nil, nil, err
	}
	rounds := v.scaled(150)
	return func() ([]float64, error) {
		used, err := b.during(channels*each*rounds, func() error { return r.closedLoop(ctx, rounds, spreadWindow) })
		return []float64{used}, err
	}, r.close, nil
}

func (v *versus) steady(ctx context.Context, b *broker) (turnFunc, func(), error) {
	const channels, rate = 600, 3000
	r, err := warmSmall(ctx, b, channels, 1)
	if err != nil {
		return nil, nil, err
	}
	n := channels * v.scaled(10)
	return func() ([]float64, error) {
		r.took.Store(new(load.Latencies))
		used, err := b.during(n, func() error { return r.paced(ctx, n, rate) })
		return append([]float64{used}, r.latencies()...), err
	}, r.close, nil
}

// single measures idle servers: each message is published after the previous one has arrived.
func (v *versus) single(ctx context.Context, b *broker) (turnFunc, func(), error) {
	r, err := warmSmall(ctx, b, 60, 1)
	if err != nil {
		return nil, nil, err
	}
	return func() ([]float64, error) {
		r.took.Store(new(load.Latencies))
		err := r.oneByOne(ctx, v.scaled(900))
		return r.latencies(), err
	}, r.close, nil
}

// audience is the subscribers of one channel, the first of which also publishes.
type audience struct {
	crowd
	broker   *broker
	received load.Counters
	sent     int
}

const audienceChannel = "bench:fanout"

func startAudience(ctx context.Context, b *broker, n int) (_ *audience, err error) {
	a := &audience{broker: b, received: load.NewCounters(n)}
	a.crowd, err = b.open(ctx, n, func(int) string { return audienceChannel }, func(i int, _ []byte) { a.received.Add(i) })
	return a, err
}

// deliver publishes at most window messages ahead of the slowest subscriber, and returns the CPU per delivery in µs.
func (a *audience) deliver(ctx context.Context, messages, window int) (float64, error) {
	return a.broker.during(messages*len(a.crowd), func() error {
		for range messages {
			if err := errors.Join(a.received.Await(ctx, int64(a.sent-window+1), a.ended), a.crowd[0].Publish(audienceChannel, payload)); err != nil {
				return err
			}
			a.sent++
		}
		return a.received.Await(ctx, int64(a.sent), a.ended)
	})
}
