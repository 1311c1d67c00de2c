package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"innkeeper/archive"
	"innkeeper/channel/frame"
	"innkeeper/cluster/ring"
	sdk "innkeeper/cmd/internal/client"
)

// stored measures one node with ten million messages on disk, and with a tenth of that: memory, pages of history, publishes. The messages
// are written to the archive of a node that is stopped, since publishing them would take most of an hour.
func (b *bench) stored(ctx context.Context) error {
	sizes := []int{10_000, 100_000} // channels, of 100 messages perChannel
	if b.Quick {
		sizes = []int{100, 1000}
	}
	for _, channels := range sizes {
		if err := b.storedIn(ctx, channels); err != nil {
			return err
		}
	}
	return nil
}

// perChannel is the number of messages of a channel.
const perChannel = 100

func (b *bench) storedIn(ctx context.Context, channels int) error {
	c, err := b.start(ctx, 1, tuning{vacatedDelay: 5 * time.Second, idleClose: 5 * time.Second, retention: 2 * time.Minute, persist: true})
	if err != nil {
		return err
	}
	defer c.stop()
	node := c.nodes[0]
	node.Process().Stop()
	start := time.Now()
	if err := fill(ctx, filepath.Join(node.Dir, "data", "messages"), channels); err != nil {
		return err
	}
	b.progress("%d messages written in %v", channels*perChannel, time.Since(start).Round(time.Second))
	if err := node.Start(b.Bin); err != nil {
		return err
	}
	if err := c.awaitReady(ctx); err != nil {
		return err
	}
	const pages = 3000
	took := make([]time.Duration, pages)
	used, _, err := c.during(func() error {
		for i := range took {
			began := time.Now()
			var page []struct{ ID string }
			at := fmt.Sprintf("/channels/%s/messages?limit=%d", storedName(rand.IntN(channels)), perChannel)
			if _, err := (sdk.Endpoint{Key: key}).Call(ctx, "GET", c.client[0], at, &page); err != nil {
				return err
			}
			if took[i] = time.Since(began); len(page) != perChannel {
				return fmt.Errorf("%s has %d messages, want %d", at, len(page), perChannel)
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	slices.Sort(took)
	size := fmt.Sprintf("%d stored messages in %d channels", channels*perChannel, channels)
	b.progress("half of the pages took up to %v, and %.0f µs of CPU", took[pages/2].Round(10*time.Microsecond), micros(used)/pages)
	b.atMost(size+": page of 100 messages of a channel that is not open, 99 of 100", float64(took[pages*99/100])/float64(time.Millisecond), "ms", 10)

	pubs, err := open(ctx, c.client, 1, 16<<10, func(int) string { return "" }, nil)
	if err != nil {
		return err
	}
	defer pubs.Close()
	const publishes = 20_000
	used, _, err = c.during(func() error {
		for range publishes {
			if err := pubs[0].Publish(storedName(rand.IntN(min(channels, 1000))), payload); err != nil {
				return err
			}
			if err := pubs[0].AwaitAcks(ctx, 64); err != nil {
				return err
			}
		}
		return pubs[0].AwaitAcks(ctx, 0)
	})
	if err != nil {
		return err
	}
	b.note(size+": CPU per publish", fmt.Sprintf("%.1f µs", micros(used)/publishes), "–")
	resident, err := node.Process().Memory()
	if err != nil {
		return err
	}
	b.atMost(size+": resident memory after that", float64(resident)/1e6, "MB", 500)
	return nil
}

func storedName(ch int) string { return fmt.Sprintf("bench:stored-%d", ch) }

// fill writes messages of the last hours to the archive of a node that is stopped.
func fill(ctx context.Context, dir string, channels int) error {
	s, err := archive.Open(archive.Options{Dir: dir})
	if err != nil {
		return err
	}
	keep := archive.Keep{Age: 24 * time.Hour, Group: "bench"}
	began := time.Now().Add(-2 * time.Hour).UnixMilli()
	failed := make(chan error, 1)
	for ch := range channels {
		name := storedName(ch)
		entries := make([]archive.Entry, perChannel)
		for i := range entries {
			ms := began + int64(i*60_000+ch%60_000)
			text := fmt.Appendf(nil, "%016x%016x%016x%016x%016x%016x", rand.Uint64(), rand.Uint64(), rand.Uint64(), rand.Uint64(), rand.Uint64(), rand.Uint64())
			entries[i] = archive.Entry{At: archive.Serial{Ms: ms}, Data: frame.AppendToGateway(nil, &frame.Delivery{
				Serial: fmt.Sprintf("%014d-000@bench", ms), TimeMs: ms, ID: fmt.Sprint(ch, ":", i), Messages: []frame.Message{{Name: "m", Kind: frame.StringData, Data: text}},
			})}
		}
		for {
			err := s.Write(archive.Channel{Hash: ring.Hash("demo", name), App: "demo", Name: name}, keep, entries, func(err error) {
				if err != nil {
					select {
					case failed <- err:
					default:
					}
				}
			})
			if err == nil {
				break
			}
			if !errors.Is(err, archive.ErrBusy) {
				return errors.Join(err, s.Close())
			}
			if err := sleep(ctx, time.Millisecond); err != nil {
				return errors.Join(err, s.Close())
			}
		}
	}
	if err := s.Close(); err != nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}
