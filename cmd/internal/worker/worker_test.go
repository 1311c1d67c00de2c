package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/raftstore/workers"
	"innkeeper/transport/backend/work"
)

// cluster gives each worker one assignment, behind a load balancer that chooses the node with the fewest open requests.
type cluster struct {
	mu       sync.Mutex
	open     [3]int
	frozen   [3]bool
	latency  time.Duration
	vacated  bool
	releases []workers.Release
	requests int
}

func (c *cluster) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	var p work.Poll
	json.NewDecoder(r.Body).Decode(&p)
	var node int
	var delay time.Duration
	c.with(func() {
		node, delay = slices.Index(c.open[:], slices.Min(c.open[:])), c.latency
		c.open[node]++
		c.requests++
		if c.frozen[node] {
			delay = time.Hour
		} else if p.Wait {
			delay += time.Second
		}
	})
	defer c.with(func() { c.open[node]-- })
	select {
	case <-time.After(delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	u := work.Update{Cursor: max(p.Cursor, 1), LeaseMs: 8000}
	c.with(func() {
		c.releases = append(c.releases, p.Release...)
		if one := []work.Assignment{{Channel: "c", FencingToken: 1}}; p.Cursor == 0 && len(c.releases) == 0 {
			u.Start = one
		} else if c.vacated && p.Cursor == 1 {
			u.Stop, u.Cursor = one, 2
		}
	})
	body, _ := json.Marshal(u)
	return &http.Response{StatusCode: 200, Body: io.NopCloser(bytes.NewReader(body))}, nil
}

func (c *cluster) start(do func(context.Context, Job) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { Run(ctx, Config{HTTP: &http.Client{Transport: c}, URLs: []string{"http://lb"}, Do: do}) })
	return func() { cancel(); wg.Wait() }
}

func TestJobsSurviveAFrozenOrSlowNode(t *testing.T) {
	for name, fault := range map[string]func(*cluster){
		"frozen": func(c *cluster) { c.frozen[0] = true },
		"frozen, and its clients have moved to the others": func(c *cluster) { c.frozen[0], c.open[1], c.open[2] = true, c.open[1]+50, c.open[2]+50 },
		"all are slow": func(c *cluster) { c.latency = 2 * time.Second },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := &cluster{latency: time.Millisecond}
			var ended atomic.Int32
			for range 10 {
				defer c.start(func(ctx context.Context, _ Job) error { <-ctx.Done(); ended.Add(1); return nil })()
			}
			time.Sleep(10 * time.Second)
			c.with(func() { fault(c); c.requests = 0 })
			time.Sleep(150 * time.Second)
			c.with(func() {
				if ended.Load() > 0 || c.requests > 10*150*2 {
					t.Errorf("%s: %d jobs ended, and there were %d requests", name, ended.Load(), c.requests)
				}
			})
		})
	}
}

func TestOutcomes(t *testing.T) {
	failure := errors.New("exit status 3")
	for _, c := range []struct {
		cause, result error
		want          workers.Outcome
	}{
		{nil, nil, workers.OutcomeFinished},
		{nil, failure, workers.OutcomeFailed},
		{nil, ErrInterrupted, ""},
		{ErrVacated, nil, workers.OutcomeFinished},
		{ErrVacated, failure, workers.OutcomeFailed},
		{ErrVacated, context.Canceled, ""},
		{ErrShutdown, nil, ""},
		{ErrShutdown, failure, workers.OutcomeFailed},
		{ErrLeaseLost, nil, ""},
		{ErrLeaseLost, failure, workers.OutcomeFailed},
	} {
		synctest.Test(t, func(t *testing.T) {
			cl := &cluster{latency: time.Millisecond, vacated: c.cause == ErrVacated}
			var runs atomic.Int32
			stop := cl.start(func(ctx context.Context, _ Job) error {
				if runs.Add(1) > 1 {
					<-ctx.Done()
					return nil
				}
				if c.cause != nil {
					<-ctx.Done()
				}
				if context.Cause(ctx) != c.cause {
					t.Errorf("%v: the cause is %v", c, context.Cause(ctx))
				}
				return c.result
			})
			for _, down := range []bool{false, c.cause == ErrLeaseLost, false} {
				cl.with(func() { cl.frozen = [3]bool{down, down, down} })
				time.Sleep(10 * time.Second)
			}
			stop()
			got := ""
			for _, r := range cl.releases {
				got += fmt.Sprint(r.Outcome)
			}
			if got != string(c.want) {
				t.Errorf("%v: the releases are %+v", c, cl.releases)
			}
		})
	}
}
