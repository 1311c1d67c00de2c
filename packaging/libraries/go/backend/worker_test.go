package backend

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const testKey = "demo.root:secret"

type roundTripper func(*http.Request) *http.Response

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r), nil }

func respond(status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body))}
}

// cluster gives each worker one assignment, behind a load balancer that chooses the node with the fewest open requests.
type cluster struct {
	mu       sync.Mutex
	open     [3]int
	frozen   [3]bool
	latency  time.Duration
	vacated  bool
	finalRun bool
	drained  time.Time
	left     bool
	releases []release
	requests int
}

func (c *cluster) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	var p poll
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
	u := update{Cursor: max(p.Cursor, 1), LeaseMs: 8000}
	c.with(func() {
		c.releases, c.left = append(c.releases, p.Release...), c.left || r.Method == http.MethodDelete
		if p.Draining && c.drained.IsZero() {
			c.drained = time.Now()
		}
		if one := []assignment{{Channel: "c", FencingToken: 1, FinalRun: c.finalRun}}; p.Cursor == 0 && len(c.releases) == 0 {
			u.Start = one
		} else if c.vacated && p.Cursor == 1 {
			u.Stop, u.Cursor = one, 2
		}
	})
	body, _ := json.Marshal(u)
	return respond(200, string(body)), nil
}

func (c *cluster) start(cfg WorkConfig, handler Handler) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	cfg.HTTPClient, cfg.URLs, cfg.Key, cfg.Group, cfg.Logger = &http.Client{Transport: c}, []string{"lb"}, testKey, "g", slog.New(slog.DiscardHandler)
	var wg sync.WaitGroup
	wg.Go(func() { Work(ctx, cfg, handler) })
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
				defer c.start(WorkConfig{}, func(ctx context.Context, _ *Job) error { <-ctx.Done(); ended.Add(1); return nil })()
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
	failure := errors.New("planted failure")
	returns := func(err error) Handler { return func(context.Context, *Job) error { return err } }
	finishes := func(_ context.Context, job *Job) error { job.Finish(); return nil }
	canceled := func(ctx context.Context, _ *Job) error { return fmt.Errorf("reading: %w", ctx.Err()) }
	hangs := func(context.Context, *Job) error { time.Sleep(time.Hour); return nil }
	for name, c := range map[string]struct {
		cause    error // for which the handler waits first
		finalRun bool
		then     Handler
		want     outcome
		message  string
	}{
		"Finish":                  {nil, false, finishes, finished, ""},
		"early return":            {nil, false, returns(nil), failed, "Job.Finish"},
		"error":                   {nil, false, returns(failure), failed, "planted"},
		"own cancellation":        {nil, false, returns(context.Canceled), failed, "canceled"},
		"interruption":            {nil, false, returns(ErrInterrupted), released, ""},
		"panic":                   {nil, false, func(context.Context, *Job) error { panic("planted") }, failed, "panic: planted"},
		"Goexit":                  {nil, false, func(context.Context, *Job) error { runtime.Goexit(); return nil }, failed, "Goexit"},
		"vacated":                 {ErrVacated, false, returns(nil), finished, ""},
		"vacated, error":          {ErrVacated, false, returns(failure), failed, "planted"},
		"vacated, cancellation":   {ErrVacated, false, canceled, released, ""},
		"vacated, cause":          {ErrVacated, false, returns(ErrVacated), released, ""},
		"vacated, hang":           {ErrVacated, false, hangs, failed, "StopTimeout"},
		"shutdown":                {ErrShutdown, false, returns(nil), released, ""},
		"shutdown, Finish":        {ErrShutdown, false, finishes, released, ""},
		"shutdown, error":         {ErrShutdown, false, returns(failure), failed, "planted"},
		"shutdown, hang":          {ErrShutdown, false, hangs, failed, "StopTimeout"},
		"lost lease":              {ErrLeaseLost, false, returns(nil), released, ""},
		"lost lease, Finish":      {ErrLeaseLost, false, finishes, released, ""},
		"lost lease, error":       {ErrLeaseLost, false, returns(failure), failed, "planted"},
		"lost lease, hang":        {ErrLeaseLost, false, hangs, failed, "StopTimeout"},
		"final run":               {nil, true, returns(nil), finished, ""},
		"final run, shutdown":     {ErrShutdown, true, returns(nil), released, ""},
		"final run, timeout":      {ErrFinalRunTimeout, true, returns(nil), failed, "timed out"},
		"final run, cancellation": {ErrFinalRunTimeout, true, canceled, failed, "timed out"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := &cluster{latency: time.Millisecond, vacated: c.cause == ErrVacated, finalRun: c.finalRun}
				var runs atomic.Int32
				var reported string
				cfg := WorkConfig{OnError: func(err error) {
					if failed, ok := errors.AsType[*JobError](err); ok {
						reported += failed.Error()
					}
				}}
				if c.cause == ErrFinalRunTimeout {
					cfg.FinalRunTimeout = time.Second
				}
				stop := cl.start(cfg, func(ctx context.Context, job *Job) error {
					if runs.Add(1) > 1 {
						<-ctx.Done()
						return nil
					}
					if c.cause != nil {
						<-ctx.Done()
					}
					if context.Cause(ctx) != c.cause {
						t.Errorf("%s: the cause is %v", name, context.Cause(ctx))
					}
					return c.then(ctx, job)
				})
				for _, down := range []bool{false, c.cause == ErrLeaseLost, false} {
					cl.with(func() { cl.frozen = [3]bool{down, down, down} })
					time.Sleep(10 * time.Second)
				}
				stop()
				var got release
				for _, r := range cl.releases {
					got.Outcome, got.Error = got.Outcome+r.Outcome, got.Error+r.Error
				}
				if got.Outcome != c.want || !strings.Contains(got.Error, c.message) || len(got.Error) > maxErrorBytes {
					t.Errorf("%s: the releases are %+v, want %q", name, cl.releases, c.want)
				}
				if (reported != "") != (c.want == failed) || !strings.Contains(reported, c.message) {
					t.Errorf("%s: OnError received %q", name, reported)
				}
				time.Sleep(time.Hour) // for a handler that hangs
			})
		})
	}
}

func TestJobsContinueForTheDrainTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{latency: time.Millisecond}
		var stopped time.Time
		stop := c.start(WorkConfig{DrainTimeout: time.Minute}, func(ctx context.Context, _ *Job) error {
			<-ctx.Done()
			stopped = time.Now()
			return nil
		})
		time.Sleep(time.Second)
		began := time.Now()
		stop()
		if stopped.Sub(began) != time.Minute || c.drained.Sub(began) > time.Second || c.drained.IsZero() || !c.left {
			t.Errorf("after %v, the drain was announced at %v, and the job stopped at %v; left: %v", began, c.drained, stopped, c.left)
		}
	})
}

func TestJobDescribesItsNodeAndItsStart(t *testing.T) {
	job := newJob(assignment{After: "5"}, []string{"https://a", "https://[::1]:443", "https://c:8443", "http://d:443"}, 1)
	if job.Host != "::1" || job.Port != 443 || !job.TLS || len(job.FallbackURLs) != 3 || !slices.Equal(job.FallbackHosts, []string{"a"}) {
		t.Errorf("the job is %+v", job)
	}
	for serial, want := range map[string]string{"": "5", "saved": "saved"} {
		if got, err := job.After(serial); got != want || err != nil {
			t.Errorf("After(%q) returned %q, %v", serial, got, err)
		}
	}
}

func TestWorkExplainsRefusals(t *testing.T) {
	t.Setenv("INNKEEPER_KEY", "")
	t.Setenv("INNKEEPER_URL", "")
	refuse := &http.Client{Transport: roundTripper(func(*http.Request) *http.Response {
		return respond(400, `{"error":{"code":40001,"message":"the cluster's own reason"}}`)
	})}
	for want, cfg := range map[string]WorkConfig{
		"set Group":                   {Key: testKey},
		"INNKEEPER_KEY":               {Group: "g"},
		"the lease is 8ns":            {Group: "g", Key: testKey, Lease: 8},
		"the capacity is -1":          {Group: "g", Key: testKey, Capacity: -1},
		`"ws://a" is not the address`: {Group: "g", Key: testKey, URLs: []string{"ws://a"}},
		"the cluster's own reason":    {Group: "g", Key: testKey},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg.HTTPClient = refuse
			if err := Work(t.Context(), cfg, func(context.Context, *Job) error { return nil }); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		})
	}
}
