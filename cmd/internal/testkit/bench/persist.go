package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	sdk "innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

// persist compares two clusters of three nodes, of which one keeps messages on disk, while clients publish at a fixed rate. They take
// turns, and the median of pairs counts.
func (b *bench) persist(ctx context.Context) error {
	const channels, rate = 200, 10 // messages per second and channel
	pairs, seconds := 5, 5
	if b.Quick {
		pairs, seconds = 1, 2
	}
	type side struct {
		*cluster
		*spreadRun
		used []time.Duration
	}
	var sides [2]side // in memory and on disk
	for i := range sides {
		c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute, persist: i == 1})
		if err != nil {
			return err
		}
		defer c.stop()
		run, err := startSpread(ctx, c, channels, 3)
		if err != nil {
			return err
		}
		defer run.close()
		if err := run.paced(ctx, rate, rate); err != nil { // warm
			return err
		}
		sides[i] = side{cluster: c, spreadRun: run}
	}
	messages := channels * rate * seconds
	var ratios []float64
	for pair := range pairs {
		for turn := range sides {
			s := &sides[(pair+turn)%2]
			used, _, err := s.during(func() error { return s.paced(ctx, rate*seconds, rate) })
			if err != nil {
				return err
			}
			s.used = append(s.used, used)
		}
		ratios = append(ratios, float64(sides[1].used[pair])/float64(sides[0].used[pair]))
		b.progress("in memory %.1f µs, on disk %.1f µs for a message", micros(sides[0].used[pair])/float64(messages), micros(sides[1].used[pair])/float64(messages))
	}
	slices.Sort(ratios)
	b.atMost(fmt.Sprintf("messages on disk of two of three nodes, %d channels × 3 subscribers, %d messages/s each: CPU of all nodes against memory alone", channels, rate),
		ratios[pairs/2], "×", 1.5)
	return nil
}

// blackout kills all nodes of a cluster that has a million stored messages at once, and asks for them when it is ready again.
func (b *bench) blackout(ctx context.Context) error {
	const channels, window = 100, 100 // messages without an answer, of each publisher
	const messages = 20_000           // one by one; the others a hundred at a time
	more := 9_800
	if b.Quick {
		more = 0
	}
	c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: time.Minute, retention: 2 * time.Minute, persist: true})
	if err != nil {
		return err
	}
	defer c.stop()
	name := func(ch int) string { return fmt.Sprintf("bench:stored-%d", ch) }
	const publishers = 6
	pubs, err := open(ctx, c.client, publishers, 16<<10, func(int) string { return "" }, nil)
	if err != nil {
		return err
	}
	defer pubs.Close()
	used, took, err := c.during(func() error {
		return load.InParallel(ctx, publishers, func(ctx context.Context, p int) error {
			for i := p; i < messages; i += publishers {
				if err := pubs[p].Publish(name(i%channels), payload); err != nil {
					return err
				}
				if err := pubs[p].AwaitAcks(ctx, window); err != nil {
					return err
				}
			}
			return pubs[p].AwaitAcks(ctx, 0)
		})
	})
	if err != nil {
		return err
	}
	b.progress("%d messages published in %v", messages, took.Round(time.Second))
	b.note(fmt.Sprintf("publishing on %d channels, on disk of two of three nodes, as fast as it goes: CPU of all nodes per message", channels), fmt.Sprintf("%.1f µs", micros(used)/float64(messages)), "–")
	if err := load.InParallel(ctx, publishers, func(ctx context.Context, p int) error {
		for i := p; i < more; i += publishers {
			if err := publishMany(ctx, c.client[i%3], name(i%channels)); err != nil {
				return err
			}
		}
		return nil
	}); err != nil {
		return err
	}
	total := messages + more*atOnce
	process.Kill(c.nodes...)
	for _, n := range c.nodes {
		if err := n.Start(b.Bin); err != nil {
			return err
		}
	}
	if err := c.awaitReady(ctx); err != nil {
		return err
	}
	ready, slowest, found := time.Now(), time.Duration(0), 0
	for ch := range channels {
		began := time.Now()
		page, _, err := historyPage(ctx, c.client[ch%3], name(ch), firstPage)
		if err != nil {
			return err
		}
		if ch == 0 {
			b.atMost(fmt.Sprintf("kill -9 of three nodes with %d stored messages: first page of history after all are ready", total), time.Since(ready).Seconds(), "s", 2)
		}
		slowest = max(slowest, time.Since(began))
		if page == 0 {
			return fmt.Errorf("%s has lost its messages", name(ch))
		}
	}
	b.progress("the slowest first page of %d channels took %v", channels, slowest.Round(time.Millisecond))
	for ch := range channels {
		for next := firstPage; next != nil; {
			n, more, err := historyPage(ctx, c.client[ch%3], name(ch), next)
			if err != nil {
				return err
			}
			found, next = found+n, more
		}
	}
	b.atLeast("of these, found afterwards", float64(found), "", float64(total))
	if found > total {
		return errors.New("some messages are there more than once")
	}
	return nil
}

// atOnce is how many messages publishMany publishes.
const atOnce = 100

var manyMessages = "[" + strings.Repeat(fmt.Sprintf(`{"data":%q},`, payload), atOnce-1) + fmt.Sprintf(`{"data":%q}]`, payload)

func publishMany(ctx context.Context, addr, channel string) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/channels/"+channel+"/messages", strings.NewReader(manyMessages))
	if err != nil {
		return err
	}
	user, secret, _ := strings.Cut(key, ":")
	r.SetBasicAuth(user, secret)
	r.Header.Set("Content-Type", "application/json")
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil {
		return err
	}
	if res.StatusCode != http.StatusCreated {
		return fmt.Errorf("publishing %d messages on %s: %s", atOnce, channel, res.Status)
	}
	return nil
}

var firstPage = url.Values{"limit": {"1000"}}

// historyPage asks for a page of messages and returns their number and the query of the next page, nil at the end.
func historyPage(ctx context.Context, addr, channel string, query url.Values) (n int, next url.Values, err error) {
	var page []struct{ ID string }
	header, err := (sdk.Endpoint{Key: key}).Call(ctx, "GET", addr, "/channels/"+channel+"/messages?"+query.Encode(), &page)
	if err != nil {
		return 0, nil, err
	}
	return len(page), sdk.NextPage(header), nil
}
