package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// backlog measures what it costs that the messages of a rule wait on disk. Each sample has a new node, and the builds take turns.
type backlog struct {
	Baseline string        `required:"" type:"existingfile" help:"The innkeeper program to compare with."`
	Bin      string        `default:"bin/innkeeper" type:"existingfile" help:"The innkeeper program to measure."`
	Dir      string        `type:"path" help:"Where servers keep their data. Default: the system's temporary directory."`
	Rounds   int           `default:"3" help:"Samples of each build in each case."`
	Duration time.Duration `default:"4s" help:"How long a sample lasts. At the low rate, it lasts twice as long."`
}

// backlogSample is the result of one node.
type backlogSample struct {
	cpu     float64 // µs per message
	latency float64 // median of the acknowledged publishes, in ms
	rate    float64 // achieved, per second
}

// Run prints one row per case.
func (b *backlog) Run() error {
	if b.Rounds < 1 || b.Duration < time.Second {
		return fmt.Errorf("--rounds %d or --duration %v is too low; use at least 1 and 1s", b.Rounds, b.Duration)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	fmt.Printf("Machine: %s.\nMedians of %d samples, baseline → this build.\n\n", machine(b.Dir), b.Rounds)
	fmt.Println("| App | Messages per second | Achieved | CPU per message, µs | Publish acknowledged, p50, ms |\n|---|---|---|---|---|")
	for _, app := range []string{"with a message rule", "without a rule"} {
		for _, rate := range []int{10, 5000} {
			var samples [2][]backlogSample
			for round := range b.Rounds {
				for _, i := range []int{round % 2, 1 - round%2} {
					s, err := b.sample(ctx, []string{b.Baseline, b.Bin}[i], strings.HasPrefix(app, "with "), rate)
					if err != nil {
						return fmt.Errorf("%s, %d messages/s: %w", app, rate, err)
					}
					samples[i] = append(samples[i], s)
				}
			}
			was, is := medianSample(samples[0]), medianSample(samples[1])
			fmt.Printf("| %s | %d | %.0f → %.0f | %.0f → %.0f | %.2f → %.2f |\n", app, rate, was.rate, is.rate, was.cpu, is.cpu, was.latency, is.latency)
		}
	}
	return nil
}

func medianSample(samples []backlogSample) backlogSample {
	var cpu, latency, rate []float64
	for _, s := range samples {
		cpu, latency, rate = append(cpu, s.cpu), append(latency, s.latency), append(rate, s.rate)
	}
	return backlogSample{middle(cpu), middle(latency), middle(rate)}
}

// sample publishes evenly to 100 channels. Ten messages per second go through their own connection, which waits for each acknowledgment.
func (b *backlog) sample(ctx context.Context, bin string, withRule bool, rate int) (s backlogSample, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*b.Duration+time.Minute)
	defer cancel()
	var delivered atomic.Int64
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the rule repeats a broken request
		delivered.Add(int64(strings.Count(string(body), `"data":`)))
	}))
	defer target.Close()
	t := messageTuning(false)
	if withRule {
		t.rules = fmt.Sprintf("{id: all, source: channel.message, target: {url: %q}}", target.URL)
	}
	c, err := startCluster(ctx, bin, b.Dir, 1, t)
	if err != nil {
		return s, err
	}
	defer c.stop()
	pubs, err := open(ctx, c.client, 2, 16<<10, func(int) string { return "" }, nil)
	if err != nil {
		return s, err
	}
	defer pubs.Close()

	var latencies []float64
	published, bulk := 0, make(chan error, 1)
	paced := func(perSecond int, d time.Duration, publish func(name string) error) error {
		start := time.Now()
		for i := range int(d.Seconds() * float64(perSecond)) {
			time.Sleep(time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(perSecond))))
			if err := publish(fmt.Sprint("bench:", i%min(perSecond, 100))); err != nil {
				return err
			}
		}
		return sleep(ctx, time.Until(start.Add(d)))
	}
	const timedRate, window = 10, 500
	run := func(d time.Duration) error {
		go func() {
			bulk <- paced(rate-timedRate, d, func(name string) error {
				return cmp.Or(pubs[1].Publish(name, payload), pubs[1].AwaitAcks(ctx, window))
			})
		}()
		latencies = nil
		err := paced(timedRate, d, func(name string) error {
			began := time.Now()
			err := cmp.Or(pubs[0].Publish(name, payload), pubs[0].AwaitAcks(ctx, 0))
			latencies = append(latencies, micros(time.Since(began))/1000)
			return err
		})
		err = cmp.Or(err, <-bulk, pubs[1].AwaitAcks(ctx, 0))
		published += int(d.Seconds()*timedRate) + int(d.Seconds()*float64(rate-timedRate))
		for err == nil && withRule && delivered.Load() < int64(published) {
			err = sleep(ctx, 5*time.Millisecond)
			if err != nil {
				err = fmt.Errorf("the rule has delivered %d of %d messages: %w", delivered.Load(), published, err)
			}
		}
		return err
	}
	if err := run(time.Second); err != nil { // warm up
		return s, err
	}
	before, duration := published, b.Duration
	if rate == timedRate { // the kernel reports CPU time in steps of 10 ms
		duration *= 2
	}
	used, took, err := c.during(func() error { return run(duration) })
	if err != nil {
		return s, err
	}
	messages := float64(published - before)
	return backlogSample{micros(used) / messages, middle(latencies), messages / took.Seconds()}, nil
}
