package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

// prober tests nodes with new connections and new channels. It counts its publishes for the comparison with the usage statistics.
type prober struct {
	partitions  int
	names       atomic.Int64
	sent, acked atomic.Int64
}

// channel returns a name that has not been used yet.
func (p *prober) channel() string { return fmt.Sprint("probe:", p.names.Add(1)) }

// channelPerPartition returns one new channel in each partition.
func (p *prober) channelPerPartition() []string {
	names := make([]string, p.partitions)
	for missing := len(names); missing > 0; {
		name := p.channel()
		if slot := &names[ring.Partition(ring.Hash("demo", name), len(names))]; *slot == "" {
			*slot = name
			missing--
		}
	}
	return names
}

// publish sends one message to each of the attached channels, and waits until all are acknowledged and delivered. serial is the number of
// earlier publishes on the connection.
func (p *prober) publish(ctx context.Context, conn *client.Conn, serial int, names ...string) error {
	p.sent.Add(int64(len(names)))
	for i, name := range names {
		conn.Send(wire.AppendPublish(nil, conn.Format, name, int64(serial+i), nil, frame.Message{Kind: frame.StringData, Data: []byte("probe")}))
	}
	for acked, delivered := 0, 0; acked < len(names) || delivered < len(names); {
		pm, err := conn.Receive(ctx)
		if err != nil {
			return fmt.Errorf("of %d publishes, %d are acknowledged and %d delivered: %w", len(names), acked, delivered, err)
		}
		switch pm.Action {
		case wire.ActionAck:
			acked += int(pm.Count)
			p.acked.Add(int64(pm.Count))
		case wire.ActionMessage:
			delivered += len(pm.Messages)
		case wire.ActionNack, wire.ActionError, wire.ActionDisconnected, wire.ActionDetached:
			return fmt.Errorf("publish: got %v (%v)", pm.Action, pm.Error)
		}
	}
	return nil
}

// sweep connects to a node, and attaches and publishes to a new channel in every partition.
func (p *prober) sweep(ctx context.Context, at *proc) error {
	conn, _, err := guest.Connect(ctx, at.Client)
	if err != nil {
		return err
	}
	defer conn.Close()
	names := p.channelPerPartition()
	if err := conn.Attach(ctx, names...); err != nil {
		return err
	}
	return p.publish(ctx, conn, 0, names...)
}

// awaitService sweeps all nodes in parallel, and repeats each sweep until it succeeds.
func (p *prober) awaitService(ctx context.Context, procs []*proc) error {
	return inParallel(procs, func(at *proc) error {
		return eventually(ctx, func(ctx context.Context) error { return p.sweep(ctx, at) })
	})
}

// latencies are the samples of one node.
type latencies struct{ firstAttach, laterAttach, publish []time.Duration }

// measure times one operation after the other: the attach that occupies a channel, a publish until it is both acknowledged and delivered,
// and an attach through a node that does not hold the channel yet, to one that is occupied through another node.
func (p *prober) measure(ctx context.Context, at, other *proc, samples int) (l latencies, err error) {
	var occupied []string
	for range samples {
		occupied = append(occupied, p.channel())
	}
	occupant, err := hold(ctx, other.Client, occupied...)
	if err != nil {
		return l, err
	}
	defer occupant.close()
	conn, _, err := guest.Connect(ctx, at.Client)
	if err != nil {
		return l, err
	}
	defer conn.Close()
	timed := func(into *[]time.Duration, operation func() error) {
		if began := time.Now(); err == nil {
			err = operation()
			*into = append(*into, time.Since(began))
		}
	}
	for i := range samples {
		name := p.channel()
		timed(&l.firstAttach, func() error { return conn.Attach(ctx, name) })
		timed(&l.publish, func() error { return p.publish(ctx, conn, i, name) })
		timed(&l.laterAttach, func() error { return conn.Attach(ctx, occupied[i]) })
	}
	return l, err
}

// medianAndMax formats samples in milliseconds.
func medianAndMax(samples []time.Duration) string {
	sorted := slices.Sorted(slices.Values(samples))
	return fmt.Sprintf("%.0f / %.0f ms", sorted[len(sorted)/2].Seconds()*1000, sorted[len(sorted)-1].Seconds()*1000)
}

// inParallel calls do for all nodes simultaneously, and returns the errors with the names of their nodes.
func inParallel(procs []*proc, do func(*proc) error) error {
	errs := make([]error, len(procs))
	var running sync.WaitGroup
	for i, p := range procs {
		running.Go(func() {
			if err := do(p); err != nil {
				errs[i] = fmt.Errorf("%s: %w", p.Name, err)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// eventually repeats try until it succeeds. After readyMax, it returns the last error.
func eventually(ctx context.Context, try func(context.Context) error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, readyMax)
	defer cancel()
	poll(ctx, readyMax, func() bool {
		if failure := try(ctx); failure == nil || err == nil || ctx.Err() == nil {
			err = failure
		}
		return err == nil
	})
	return err
}
