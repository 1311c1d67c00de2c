package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"innkeeper/cmd/internal/load"
)

// memory measures what each thing that a client can have costs a node, one after the other on the same node. Only what is in use
// counts, as for the node itself when it decides whether to take on more.
func (b *bench) memory(ctx context.Context) error {
	const group, channels, payload = 20, 100, 1000
	clients, messages := 8000, 40_000
	if b.Quick {
		clients, messages = 1000, 10_000
	}
	c, err := b.start(ctx, 1, tuning{vacatedDelay: 5 * time.Second, idleClose: 10 * time.Minute, retention: 10 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	room := func(i int) string { return fmt.Sprintf("bench:room-%d", i/group) }
	// What the first of each kind cause once is no cost of each.
	warm, err := open(ctx, c.client, group, 1<<10, func(i int) string { return "bench:warm" }, nil)
	if err != nil {
		return err
	}
	defer warm.Close()
	if err := errors.Join(warm[0].Enter("bench:warm", "warm", ""), warm[0].Publish("bench:warm", ""), warm[0].AwaitAcks(ctx, 0)); err != nil {
		return err
	}
	used, err := inUse(ctx, c)
	if err != nil {
		return err
	}
	var all load.Fleet
	defer func() { all.Close() }()
	for _, step := range []struct {
		what string
		n    int
		do   func() error
	}{
		{"an idle connection", clients, func() error {
			all, err = open(ctx, c.client, clients, 1<<10, func(int) string { return "" }, nil)
			return err
		}},
		{fmt.Sprintf("an attachment, with a share of its channel (%d on each)", group), clients, func() error {
			return load.InParallel(ctx, clients, func(ctx context.Context, i int) error { return all[i].Attach(ctx, room(i)) })
		}},
		{"a member of a presence set, with 100 bytes of data", clients, func() error {
			return load.InParallel(ctx, clients, func(ctx context.Context, i int) error {
				return errors.Join(all[i].Enter(room(i), fmt.Sprint("client-", i), strings.Repeat("x", 100)), all[i].AwaitAcks(ctx, 0))
			})
		}},
		{fmt.Sprintf("a message that is kept, beside its %d bytes of data", payload), messages, func() error {
			return load.InParallel(ctx, channels, func(ctx context.Context, i int) error {
				for range messages / channels {
					if err := all[i].Publish(fmt.Sprintf("bench:kept-%d", i), strings.Repeat("x", payload)); err != nil {
						return err
					}
				}
				return all[i].AwaitAcks(ctx, 0)
			})
		}},
	} {
		if err := step.do(); err != nil {
			return err
		}
		now, err := inUse(ctx, c)
		if err != nil {
			return err
		}
		each := float64(now-used) / float64(step.n)
		if strings.Contains(step.what, "beside") {
			each -= payload
		}
		b.note(fmt.Sprintf("memory in use for %s (%d)", step.what, step.n), fmt.Sprintf("%.2f KB", each/1024), "–")
		used = now
	}
	return all.Ended()
}

// inUse is the memory that a node has in use after a garbage collection.
func inUse(ctx context.Context, c *cluster) (int64, error) {
	if err := sleep(ctx, settle); err != nil {
		return 0, err
	}
	return collectedHeap(ctx, c)
}

// collectedHeap is inUse without the time to settle.
func collectedHeap(ctx context.Context, c *cluster) (int64, error) {
	admin := "http://" + c.nodes[0].Admin
	for range 2 { // what has a finalizer or is pooled goes with the second
		if err := fetch(ctx, admin+"/debug/pprof/heap?gc=1", nil); err != nil {
			return 0, err
		}
	}
	if err := sleep(ctx, 2*time.Second); err != nil { // the node samples each second
		return 0, err
	}
	used := int64(0)
	err := fetch(ctx, admin+"/metrics", func(line string) {
		if value, ok := strings.CutPrefix(line, "innkeeper_memory_used_bytes "); ok {
			f, _ := strconv.ParseFloat(value, 64)
			used = int64(f)
		}
	})
	if err == nil && used == 0 {
		err = errors.New("the node does not say how much memory it uses")
	}
	return used, err
}

// fetch reads a page line by line.
func fetch(ctx context.Context, url string, line func(string)) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, res.Status)
	}
	if line == nil {
		_, err = io.Copy(io.Discard, res.Body)
		return err
	}
	lines := bufio.NewScanner(res.Body)
	for lines.Scan() {
		line(lines.Text())
	}
	return lines.Err()
}
