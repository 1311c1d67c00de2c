package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"innkeeper/cluster/secure"
)

// tls compares two clusters of three nodes, of which one has a secret, while they deliver as fast as they can. They take turns, and
// the median of pairs counts.
func (b *bench) tls(ctx context.Context) error {
	const channels = 200
	pairs, rounds := 7, 300
	if b.Quick {
		pairs, rounds = 1, 50
	}
	type side struct {
		*cluster
		*spreadRun
		used []time.Duration
	}
	var sides [2]side // plain text and TLS
	for i, secrets := range [][]string{nil, {secure.NewSecret()}} {
		c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute, secrets: secrets})
		if err != nil {
			return err
		}
		defer c.stop()
		run, err := startSpread(ctx, c, channels, 3)
		if err != nil {
			return err
		}
		defer run.close()
		if err := run.closedLoop(ctx, rounds/2, spreadWindow); err != nil { // warm
			return err
		}
		sides[i] = side{cluster: c, spreadRun: run}
	}
	deliveries := 3 * channels * rounds
	var ratios []float64
	for pair := range pairs {
		for turn := range sides {
			s := &sides[(pair+turn)%2]
			used, _, err := s.during(func() error { return s.closedLoop(ctx, rounds, spreadWindow) })
			if err != nil {
				return err
			}
			s.used = append(s.used, used)
		}
		ratios = append(ratios, float64(sides[1].used[pair])/float64(sides[0].used[pair]))
		b.progress("plain %.1f µs, TLS %.1f µs for a delivery", micros(sides[0].used[pair])/float64(deliveries), micros(sides[1].used[pair])/float64(deliveries))
	}
	slices.Sort(ratios)
	b.atMost(fmt.Sprintf("TLS between three nodes, %d channels × 3 subscribers as fast as it goes: CPU per delivery against plain text", channels),
		ratios[pairs/2], "×", 1.1)
	return nil
}
