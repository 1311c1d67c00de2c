package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"innkeeper/cmd/internal/load"
)

const (
	httpChannels    = 600
	httpConnections = 16
)

// httpShape is a kind of request. Each one publishes one message on each of some channels.
type httpShape struct {
	name     string
	channels int
	messages int // per turn
	request  func(httpDialect, []string) httpRequest
}

var httpShapes = []httpShape{
	{"HTTP publish", 1, 12_000, httpDialect.single},
	{"HTTP batch of 10", 10, 24_000, httpDialect.batch},
	{"HTTP broadcast to 100 channels", 100, 36_000, httpDialect.broadcast},
}

// httpCases returns the cases in which a backend publishes over HTTP as fast as its connections allow.
func (v *versus) httpCases() (cases []peerCase) {
	for _, nodes := range []int{1, 3} {
		for _, shape := range httpShapes {
			for subscribers, name := range []string{" without subscribers", " to one subscriber each"} {
				c := peerCase{name: shape.name + name, nodes: nodes, overHTTP: true, figures: []figure{{"CPU per message", "µs", 0, kindCentrifugo}}}
				if nodes == 1 && shape.channels == 1 && subscribers == 0 {
					c.withBare, c.figures[0].goal = true, 0.9
				}
				c.prepare = func(ctx context.Context, b *broker) (turnFunc, func(), error) {
					return startHTTP(ctx, b, shape, v.scaled(shape.messages), subscribers > 0)
				}
				if nodes == 1 || shape.channels == 1 {
					cases = append(cases, c)
				}
			}
		}
	}
	return cases
}

// httpContenders returns the columns of the table of HTTP cases.
func (v *versus) httpContenders() []contender {
	return v.available([]contender{
		{"Ably dialect", kindAblyDialect, v.Bin},
		{"Centrifugo dialect", kindCentrifugoDialect, v.Bin},
		{"Pusher dialect", kindPusherDialect, v.Bin},
		{"other, Ably dialect", kindAblyDialect, v.Other},
		{"other, Centrifugo dialect", kindCentrifugoDialect, v.Other},
		{"other, Pusher dialect", kindPusherDialect, v.Other},
		{"Centrifugo", kindCentrifugo, v.Centrifugo},
		{"empty net/http handler", kindBare, ""},
	})
}

// startHTTP connects a backend and the subscribers. A turn publishes a multiple of httpChannels messages, and ends when all have arrived.
func startHTTP(ctx context.Context, b *broker, shape httpShape, messages int, subscribed bool) (turn turnFunc, end func(), err error) {
	channels := make([]string, httpChannels)
	for i := range channels {
		channels[i] = b.dialect.channel(i)
	}
	received, broken, leave := load.Counters(nil), func() error { return nil }, func() {}
	if subscribed {
		received = load.NewCounters(httpChannels)
		if broken, leave, err = subscribeEach(ctx, b, channels, received); err != nil {
			return nil, nil, err
		}
	}
	backend, err := dialHTTP(ctx, b.addrs, httpConnections)
	if err != nil {
		leave()
		return nil, nil, err
	}
	rounds := 0
	publish := func(more int) (float64, error) {
		var requests []httpRequest // signatures expire, so each turn has new ones
		for some := range slices.Chunk(channels, shape.channels) {
			requests = append(requests, shape.request(b.dialect, some))
		}
		rounds += more
		return b.during(more*httpChannels, func() error {
			if err := backend.send(ctx, requests, more); err != nil || !subscribed {
				return err
			}
			return received.Await(ctx, int64(rounds), broken)
		})
	}
	end = func() { backend.close(); leave() }
	if _, err := publish(5); err != nil { // warm up
		end()
		return nil, nil, err
	}
	return func() ([]float64, error) {
		used, err := publish(messages / httpChannels)
		return []float64{used}, err
	}, end, nil
}

// subscribeEach connects one client of the broker's dialect to each channel.
func subscribeEach(ctx context.Context, b *broker, channels []string, received load.Counters) (broken func() error, leave func(), err error) {
	if _, ok := b.dialect.(pusherHTTP); !ok {
		clients, err := b.open(ctx, len(channels), func(i int) string { return channels[i] }, func(i int, _ []byte) { received.Add(i) })
		return clients.ended, clients.close, err
	}
	d, group := dialectClients[1], newSubscriberGroup(len(channels))
	err = load.InParallel(ctx, len(channels), func(ctx context.Context, i int) error {
		request := func([]byte) []byte { return fmt.Appendf(nil, d.subscribe, channels[i]) }
		return group.subscribe(ctx, i, b.addrs[i%b.nodes], d, peerBuffer, request, func(frame []byte) {
			if bytes.Contains(frame, payloadStart) {
				received.Add(i)
			}
		})
	})
	if err != nil {
		return nil, nil, errors.Join(err, group.close())
	}
	return group.broken, func() { group.close() }, nil
}
