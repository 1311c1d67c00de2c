package main

import (
	"context"
	"sync"
	"time"
)

// repetition is the result of repeating some tests.
type repetition struct {
	runs   int    // that ended
	output []byte // of the first run that failed
	err    error  // of that run
}

// repeat calls run on several goroutines at once, until one call fails, limit calls have started or the time is over. It always starts
// one call, and waits for those in progress. A failure cancels the other calls.
func repeat(ctx context.Context, limit, width int, budget time.Duration, run func(context.Context) ([]byte, error)) (r repetition) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	started, deadline := 0, time.Now().Add(budget)
	another := func() bool {
		mu.Lock()
		defer mu.Unlock()
		started++
		return ctx.Err() == nil && (started == 1 || started <= limit && time.Now().Before(deadline))
	}
	var runners sync.WaitGroup
	for range width {
		runners.Go(func() {
			for another() {
				output, err := run(ctx)
				mu.Lock()
				if ctx.Err() == nil {
					if r.runs++; err != nil {
						r.output, r.err = output, err
						cancel()
					}
				}
				mu.Unlock()
			}
		})
	}
	runners.Wait()
	return r
}

// compete keeps n threads busy until the function that it returns is called.
func compete(n int) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var busy sync.WaitGroup
	for range n {
		busy.Go(func() {
			for ctx.Err() == nil {
			}
		})
	}
	return func() {
		cancel()
		busy.Wait()
	}
}
