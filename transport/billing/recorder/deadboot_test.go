package recorder_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/transport/billing/meter"
)

// A boot has 100 unreported requests when it is declared dead. It reaches the leader again before it learns of its death.
func TestReportsOfADeadBoot(t *testing.T) {
	for name, test := range map[string]struct {
		silence time.Duration
		stops   bool
		want    uint64
	}{
		"its next report is counted":               {0, false, 106},
		"its apps may have moved":                  {10 * time.Second, false, 6},
		"its baselines have expired":               {15 * time.Minute, false, 6},
		"it stops when its baselines have expired": {15 * time.Minute, true, 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				all := start(2)
				leader, victim := all.list[0], all.list[1]
				ctx, end := context.WithCancel(t.Context())
				var running sync.WaitGroup
				for _, n := range all.list {
					running.Go(func() { n.Run(ctx) })
				}
				time.Sleep(time.Minute + 100*time.Millisecond)
				victim.unheard.Store(true)
				victim.isolated.Store(true)
				victim.requests.Add(100)
				victim.dead.Store(true)
				time.Sleep(test.silence)
				victim.unheard.Store(test.stops)
				if test.stops {
					last, _ := victim.Flusher.Answer(ctx, []byte("r"))
					if _, err := leader.Flusher.Answer(ctx, append([]byte("t"), last...)); err == nil {
						t.Error("the leader has confirmed a report that it ignores")
					}
				}
				time.Sleep(2 * time.Minute)
				end()
				running.Wait()
				var requests uint64
				for _, m := range all.find(t, "shop") {
					requests += m.Row.Counters[meter.APIRequests]
				}
				if requests != test.want {
					t.Errorf("%d requests are counted, want %d", requests, test.want)
				}
			})
		})
	}
}
