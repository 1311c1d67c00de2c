package events

import (
	"errors"
	"testing"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
	"innkeeper/transport/dispatch/target"
)

// TestBatchesGrowAgain refuses some batches as too large, then none.
func TestBatchesGrowAgain(t *testing.T) {
	p, now := one()
	p.batch = policy.NewBatchLimit(100)
	seq := uint64(0)
	for i := range 1000 {
		for range 100 {
			seq++
			p.take(now, dispatch.Event{Seq: seq, App: "demo", Channel: "a"})
		}
		now = now.Add(policy.RetryMax)
		lane, batch, ok := p.next(now)
		if !ok {
			t.Fatal("nothing to send")
		}
		if i < 4 {
			p.refused(now, lane, target.Rejection(target.TooLarge, "", nil, errors.New("answered 413")), 0.5)
			continue
		}
		if p.sent(now, lane); i == 4 && len(batch) != 6 || i == 999 && len(batch) != 100 {
			t.Errorf("batch %d has %d events", i, len(batch))
		}
	}
}
