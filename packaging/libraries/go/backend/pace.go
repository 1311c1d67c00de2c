package backend

import (
	"context"
	"fmt"
	"iter"
	"time"
)

// Sleep waits for a duration, and returns true. It returns false as soon as the job is stopped or ctx ends.
func (j *Job) Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-j.lifetime().Done():
	}
	return j.continues(ctx)
}

// Every yields 1 immediately, and the next number after each interval, until the job is stopped or ctx ends. A slow round delays the
// next one, and a final run has only one. Like [time.NewTicker], it panics unless the interval is positive.
func (j *Job) Every(ctx context.Context, interval time.Duration) iter.Seq[int] {
	if interval <= 0 {
		panic(fmt.Sprintf("the interval of Job.Every is %v; it must be positive", interval))
	}
	return func(yield func(int) bool) {
		for round := 1; j.continues(ctx); round++ {
			due := time.Now().Add(interval)
			if !yield(round) || j.FinalRun {
				return
			}
			if j.fake != nil {
				j.fake.endRound(round)
			} else {
				j.Sleep(ctx, time.Until(due))
			}
		}
	}
}

func (j *Job) continues(ctx context.Context) bool {
	return ctx.Err() == nil && j.lifetime().Err() == nil
}

// lifetime ends when the job is stopped.
func (j *Job) lifetime() context.Context {
	if j.conversation == nil {
		return context.Background()
	}
	return j.conversation.job
}
