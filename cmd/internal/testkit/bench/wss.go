package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// wss compares two nodes, of which one serves its clients over TLS: what a connection costs them, and a delivery on one large channel
// and on many small ones, as fast as they can and slowly. They take turns, and the median of pairs counts.
func (b *bench) wss(ctx context.Context) error {
	const subscribers, channels = 1000, 600
	pairs := 7
	if b.Quick {
		pairs = 1
	}
	type side struct {
		*cluster
		large *fanoutRun
		small *spreadRun
	}
	var sides [2]side // plain text and TLS
	for i := range sides {
		c, err := b.start(ctx, 1, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute, tls: i == 1})
		if err != nil {
			return err
		}
		defer c.stop()
		sides[i].cluster = c
	}
	compare := func(what string, of int, measure func(side) error) error {
		var runs []pair // plain text is the floor
		for n := range pairs {
			var used [2]time.Duration
			for turn := range sides {
				at := (n + turn) % 2
				took, _, err := sides[at].during(func() error { return measure(sides[at]) })
				if err != nil {
					return fmt.Errorf("%s: %w", what, err)
				}
				used[at] = took / time.Duration(of)
			}
			runs = append(runs, pair{cost: used[1], floor: used[0]})
		}
		slices.SortFunc(runs, pair.compare)
		m := runs[pairs/2]
		b.note(what, fmt.Sprintf("%.2f × (%.1f µs, without TLS %.1f µs)", float64(m.cost)/float64(m.floor), micros(m.cost), micros(m.floor)), "–")
		return nil
	}

	if err := compare("TLS for clients, a connection that comes and goes: CPU against plain text", subscribers, func(s side) error {
		f, err := open(ctx, s.client, subscribers, 4<<10, func(int) string { return "" }, nil)
		f.Close()
		return err
	}); err != nil {
		return err
	}
	for i := range sides {
		s := &sides[i]
		var err error
		if s.small, err = startSpread(ctx, s.cluster, channels, 1); err != nil {
			return err
		}
		defer s.small.close()
		if s.large, err = startFanout(ctx, s.cluster, "bench:fanout", subscribers, nil); err != nil {
			return err
		}
		defer s.large.close()
		if err := s.large.closedLoop(ctx, 200, b.Window); err != nil { // warm
			return err
		}
		if err := s.small.closedLoop(ctx, 20, spreadWindow); err != nil {
			return err
		}
	}
	const fast, slow, rounds, slowRounds = 400, 100, 100, 10
	for _, m := range []struct {
		what string
		of   int
		run  func(side) error
	}{
		{"fan-out 1 → 1000, as fast as it goes", subscribers * fast, func(s side) error { return s.large.closedLoop(ctx, fast, b.Window) }},
		{"fan-out 1 → 1000, 50 messages/s", subscribers * slow, func(s side) error { return s.large.paced(ctx, slow, 20*time.Millisecond) }},
		{"600 channels × 1 subscriber, as fast as it goes", channels * rounds, func(s side) error { return s.small.closedLoop(ctx, rounds, spreadWindow) }},
		{"600 channels × 1 subscriber, 5 messages/s each", channels * slowRounds, func(s side) error { return s.small.paced(ctx, slowRounds, 5) }},
	} {
		if err := compare("TLS for clients, "+m.what+": CPU per delivery against plain text", m.of, m.run); err != nil {
			return err
		}
	}
	return nil
}
