package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/socket"
	"innkeeper/cmd/internal/testkit/pusherclient"
)

// dialectClient is the least that a subscriber of public:NAME needs to know about a protocol. Both dialects are measured with the
// same client code, and receive messages from the same publisher.
type dialectClient struct {
	name, path string
	subscribe  string // a format with the channel's name
	confirmed  []byte // occurs in the confirmation
}

var dialectClients = [2]dialectClient{
	{"Ably", "/?v=3&format=json&key=" + key, `{"action":10,"channel":"public:%s"}`, []byte(`"action":11`)},
	{"Pusher", "/app/" + pusherApp.Key + "?protocol=7", `{"event":"pusher:subscribe","data":{"channel":"%s"}}`, []byte("subscription_succeeded")},
}

var pusherApp = pusherclient.App{ID: "1", Key: "bench", Secret: "secret"}

var payloadStart = []byte(payload[:8])

var dialectTuning = tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute, pusher: true}

// dialectMargin is how much more than the Ably dialect the Pusher dialect may cost.
const dialectMargin = 1.1

// dialects compares the Pusher dialect with the Ably dialect: CPU per delivery, and memory per idle connection.
func (b *bench) dialects(ctx context.Context) error {
	if err := b.dialectDeliveries(ctx); err != nil {
		return err
	}
	idle, turns := 8000, 3
	if b.Quick {
		idle, turns = 1000, 1
	}
	var each [2][]float64
	for range turns {
		for i, d := range dialectClients {
			grown, err := b.idleMemory(ctx, d, idle)
			if err != nil {
				return err
			}
			each[i] = append(each[i], float64(grown)/float64(idle)/1024)
		}
	}
	slices.Sort(each[0])
	slices.Sort(each[1])
	b.againstAbly(fmt.Sprintf("resident memory per idle connection with a channel of its own (%d)", idle), each[1][turns/2], each[0][turns/2], "KB")
	return nil
}

func (b *bench) againstAbly(metric string, pusher, ably float64, unit string) {
	measured := fmt.Sprintf("%.2f × (%.3g %s, Ably %.3g %s)", pusher/ably, pusher, unit, ably, unit)
	b.add(row{"Pusher against Ably: " + metric, measured, fmt.Sprintf("≤ %g ×", dialectMargin), met(pusher <= ably*dialectMargin)})
}

// dialectDeliveries measures both dialects in turns on one node, and reports the median pair.
func (b *bench) dialectDeliveries(ctx context.Context) error {
	subscribers, messages := 1000, 2000
	if b.Quick {
		subscribers, messages = 200, 1000
	}
	c, err := b.start(ctx, 1, dialectTuning)
	if err != nil {
		return err
	}
	defer c.stop()
	pub, err := connect(ctx, c.client[0], fanoutBuffer, nil)
	if err != nil {
		return err
	}
	defer pub.Close()
	var runs [2]*fanoutRun
	for i, d := range dialectClients {
		runs[i] = &fanoutRun{channel: "public:" + d.name, pub: pub, received: load.NewCounters(subscribers)}
		group, err := d.open(ctx, c.client[0], subscribers, fanoutBuffer, func(int) string { return d.name }, runs[i].received.Add)
		defer group.close()
		if err == nil {
			err = runs[i].closedLoop(ctx, 100, b.Window) // warm up
		}
		if err != nil {
			return err
		}
	}
	costs, err := median(rounds, func() (pusher, ably time.Duration, err error) {
		if ably, _, err = c.during(func() error { return runs[0].closedLoop(ctx, messages, b.Window) }); err == nil {
			pusher, _, err = c.during(func() error { return runs[1].closedLoop(ctx, messages, b.Window) })
		}
		return pusher, ably, err
	})
	if n := float64(subscribers * messages); err == nil {
		b.againstAbly(fmt.Sprintf("CPU per delivery, fan-out 1 → %d", subscribers), micros(costs.cost)/n, micros(costs.floor)/n, "µs")
	}
	return err
}

// idleMemory returns by how many bytes n idle connections grow a new node.
func (b *bench) idleMemory(ctx context.Context, d dialectClient, n int) (int64, error) {
	c, err := b.start(ctx, 1, dialectTuning)
	if err != nil {
		return 0, err
	}
	defer c.stop()
	warm, err := d.open(ctx, c.client[0], 50, 1<<10, func(i int) string { return fmt.Sprintf("warm-%d", i) }, nil)
	defer warm.close()
	if err != nil {
		return 0, err
	}
	return b.grown(ctx, c, func() (func() error, error) {
		group, err := d.open(ctx, c.client[0], n, 1<<10, func(i int) string { return fmt.Sprintf("idle-%d", i) }, nil)
		if err != nil {
			group.close()
		}
		return group.close, err
	})
}

// subscriberGroup is a set of connections and their readers.
type subscriberGroup struct {
	conns   []net.Conn
	readers sync.WaitGroup
	ended   chan error // the first error of a reader
}

func newSubscriberGroup(n int) *subscriberGroup {
	return &subscriberGroup{conns: make([]net.Conn, n), ended: make(chan error, 1)}
}

// open subscribes n connections. The caller closes the group, also after an error.
func (d dialectClient) open(ctx context.Context, addr string, n, buffer int, channel func(i int) string, onMessage func(i int)) (*subscriberGroup, error) {
	g := newSubscriberGroup(n)
	return g, load.InParallel(ctx, n, func(ctx context.Context, i int) error {
		subscribe := func([]byte) []byte { return fmt.Appendf(nil, d.subscribe, channel(i)) }
		return g.subscribe(ctx, i, addr, d, buffer, subscribe, func(frame []byte) {
			if onMessage != nil && bytes.Contains(frame, payloadStart) {
				onMessage(i)
			}
		})
	})
}

// subscribe opens connection i, answers its greeting with a request, and waits for the confirmation. onFrame gets the confirmation and
// all later frames. request may block; pings are answered meanwhile.
func (g *subscriberGroup) subscribe(ctx context.Context, i int, addr string, d dialectClient, buffer int, request func(greeting []byte) []byte, onFrame func([]byte)) error {
	conn, r, err := socket.Dial(addr, d.path, buffer)
	if err != nil {
		return err
	}
	g.conns[i] = conn
	confirmed := make(chan struct{})
	g.readers.Go(func() {
		greeted, subscribed := false, false
		err := socket.Read(r, func(op byte, frame []byte) (err error) {
			switch {
			case op == socket.OpPing:
				_, err = conn.Write(socket.AppendClientFrame(nil, socket.OpPong, frame))
			case op == socket.OpClose:
				err = fmt.Errorf("closed by the node: %q", frame)
			case !greeted:
				greeted = true
				greeting := bytes.Clone(frame)
				g.readers.Go(func() { conn.Write(socket.AppendClientFrame(nil, socket.OpText, request(greeting))) }) // an error ends the reader too
			case subscribed:
				onFrame(frame)
			case bytes.Contains(frame, d.confirmed):
				subscribed = true
				onFrame(frame)
				close(confirmed)
			default:
				err = fmt.Errorf("not subscribed: %.300s", frame)
			}
			return err
		})
		select {
		case g.ended <- fmt.Errorf("%s subscriber %d: %w", d.name, i, err):
		default:
		}
	})
	select {
	case <-confirmed:
		return nil
	case err := <-g.ended:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// broken returns an error if a connection has ended.
func (g *subscriberGroup) broken() error {
	select {
	case err := <-g.ended:
		return err
	default:
		return nil
	}
}

// close closes the connections. It returns an error if one had ended before.
func (g *subscriberGroup) close() error {
	err := g.broken()
	for _, conn := range g.conns {
		if conn != nil {
			conn.Close()
		}
	}
	g.readers.Wait()
	return err
}
