package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/load"
	"innkeeper/packaging/libraries/go/backend"
	"innkeeper/raftstore/workers"
)

// wake measures open conversations whose jobs sleep, and the time from a question to its handler with and without a running job.
func (b *bench) wake(ctx context.Context) error {
	for _, nodes := range []int{1, 3} {
		if err := b.wakeOn(ctx, nodes); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) wakeOn(ctx context.Context, nodes int) error {
	conversations, samples := 10_000, 300
	if b.Quick {
		conversations, samples = 400, 20
	}
	c, err := b.start(ctx, nodes, tuning{vacatedDelay: time.Second, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	conns, err := open(ctx, c.client, conversations/channelsPerConnection, 4096, func(i int) string { return fmt.Sprint("chat:", i*channelsPerConnection) }, nil)
	if err != nil {
		return err
	}
	defer conns.Close()
	if err := each(ctx, conns, func(ctx context.Context, conn *load.Client) (err error) {
		for i, j := slices.Index(conns, conn), 1; j < channelsPerConnection && err == nil; j++ {
			err = conn.Attach(ctx, fmt.Sprint("chat:", i*channelsPerConnection+j))
		}
		return err
	}); err != nil {
		return err
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	handled := make(chan time.Time, 2*samples)
	wg.Go(func() { cancel(c.runSleepingAgent(ctx, handled)) })
	var g workers.Group
	for g.Finished < conversations {
		if err := sleep(ctx, time.Second); err != nil {
			return fmt.Errorf("only %d of %d conversations sleep: %w", g.Finished, conversations, context.Cause(ctx))
		}
		if err := callWithKey(ctx, http.MethodGet, c.client[0]+"/worker-groups/agents", "", &g); err != nil {
			return err
		}
	}
	b.atMost(fmt.Sprintf("jobs of %d open, idle conversations, nodes: %d", conversations, nodes), float64(g.Total), "jobs", 0)

	var times [2][]time.Duration // each conversation gets two questions, of which the first wakes it
	for i := range 2 * samples {
		address, began := fmt.Sprintf("%s/channels/chat:%d/messages", c.client[i%nodes], i/2), time.Now()
		if err := callWithKey(ctx, http.MethodPost, address, `{"name":"question","data":"why"}`, new(any)); err != nil {
			return err
		}
		select {
		case at := <-handled:
			times[i%2] = append(times[i%2], at.Sub(began))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	for i, state := range []string{"sleeping", "running"} {
		slices.Sort(times[i])
		b.note(fmt.Sprintf("from a question to its handler, %s job, p50; p99, nodes: %d", state, nodes),
			fmt.Sprintf("%.2f ms; %.2f ms", micros(times[i][samples/2])/1000, micros(times[i][samples*99/100])/1000), "–")
	}
	return nil
}

// runSleepingAgent reports when each question reached the handler, after it has replied.
func (c *cluster) runSleepingAgent(ctx context.Context, handled chan<- time.Time) error {
	names := []string{"question"}
	cfg := backend.WorkConfig{URLs: slices.Clone(c.client), Key: key, Group: "agents", Prefix: "chat:", Wake: names, IdleTimeout: time.Second}
	return backend.Work(ctx, cfg, func(ctx context.Context, job *backend.Job) error {
		for m, err := range job.Messages(ctx, backend.MessageOptions{Names: names}) {
			at := time.Now()
			if err == nil {
				err = m.Reply("answer", "because")
			}
			if err != nil {
				return err
			}
			handled <- at
		}
		return nil
	})
}

func callWithKey(ctx context.Context, method, address, body string, result any) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://"+address, strings.NewReader(body))
	if err != nil {
		return err
	}
	name, secret, _ := strings.Cut(key, ":")
	r.SetBasicAuth(name, secret)
	r.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s", method, address, response.Status)
	}
	return json.NewDecoder(response.Body).Decode(result)
}
