package events

import (
	"errors"
	"testing"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/dispatchtest"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/target"
)

// TestBatchesGrowAgain refuses some batches as too large, then none.
func TestBatchesGrowAgain(t *testing.T) {
	p, now := one()
	p.target.Events = health.NewBatchLimit(100)
	seq := uint64(0)
	for i := range 1000 {
		for range 100 {
			seq++
			p.take(now, dispatch.Event{Seq: seq, App: "demo", Channel: "a"})
		}
		now = now.Add(health.RetryMax)
		lane, batch, ok := p.next(now)
		if !ok {
			t.Fatal("nothing to send")
		}
		if i < 4 {
			p.failed(now, lane, target.Rejection(target.TooLarge, "", nil, errors.New("answered 413")), 0.5)
			continue
		}
		if p.sent(now, lane); i == 4 && len(batch) != 6 || i == 999 && len(batch) != 100 {
			t.Errorf("batch %d has %d events", i, len(batch))
		}
	}
}

func TestSlowTargetCatchesUp(t *testing.T) {
	dispatchtest.CheckSlowTarget(t, dispatch.SourceChannelState, 400, func(t *testing.T, r dispatch.Rule) func(string) {
		log := newFakeLog()
		start(t, log, nil, r)
		return func(channel string) { log.occupy(channel) }
	})
}
