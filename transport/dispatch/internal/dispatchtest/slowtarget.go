package dispatchtest

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

// slowTarget needs 80 ms per event, and rolls back a request that times out.
type slowTarget struct {
	config   target.Config
	workers  chan struct{}
	down     atomic.Bool
	fast     atomic.Bool
	accepted atomic.Int64
	largest  atomic.Int64 // events in a request that was accepted while fast was set
}

func (s *slowTarget) Close() error { return nil }

func (s *slowTarget) Send(ctx context.Context, batch []target.Record) error {
	if s.down.Load() {
		return target.Failed(target.Connect, errors.New("connection refused"))
	}
	if s.fast.Load() {
		time.Sleep(100 * time.Millisecond)
		if len(batch) > int(s.largest.Load()) {
			s.largest.Store(int64(len(batch)))
		}
		return nil
	}
	return s.config.Request(ctx, func(ctx context.Context) error {
		select {
		case s.workers <- struct{}{}:
			defer func() { <-s.workers }()
		case <-ctx.Done():
			return ctx.Err()
		}
		select {
		case <-time.After(time.Duration(len(batch)) * 80 * time.Millisecond):
			s.accepted.Add(int64(len(batch)))
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// CheckSlowTarget checks that a rule with the default settings catches up with a slow target after an outage, and returns to large
// batches afterwards. start serves the rule, and returns a function that causes one event.
func CheckSlowTarget(t *testing.T, source string, channels int, start func(*testing.T, dispatch.Rule) (emit func(channel string))) {
	const events = 400 // which take 32 s in sequence
	for workers, limit := range map[int]time.Duration{1: 2 * time.Minute, dispatch.DefaultLanes: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s := &slowTarget{workers: make(chan struct{}, workers), config: target.Config{URL: "slow://", Timeout: dispatch.DefaultTimeout}}
			s.down.Store(true)
			kind := &target.Kind{Open: func(target.Config) (target.Target, error) { return s, nil }}
			emit := start(t, dispatch.Rule{ID: "r", App: "demo", Source: source, URL: "slow://", Kind: kind})
			for i := range events {
				emit(fmt.Sprint("room", i%channels))
			}
			time.Sleep(2 * time.Minute)
			s.down.Store(false)
			began := time.Now()
			for s.accepted.Load() < events && time.Since(began) < 5*time.Minute {
				time.Sleep(time.Second)
			}
			t.Logf("%s on %d channels, %d at a time: caught up after %v", source, channels, workers, time.Since(began))
			if got := s.accepted.Load(); got != events || time.Since(began) > limit {
				t.Errorf("%d of %d events arrived in %v, want all within %v", got, events, time.Since(began), limit)
			}
			s.fast.Store(true)
			for i := range 5 * events {
				emit(fmt.Sprint("later", i%(5*channels)))
			}
			time.Sleep(time.Minute)
			if got := s.largest.Load(); got < 40 {
				t.Errorf("after the target became fast, the largest batch had %d events", got)
			}
		})
	}
}
