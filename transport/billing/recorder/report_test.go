package recorder

import (
	"testing"

	"innkeeper/transport/billing/meter"
)

// A request can complete long after the lease has ended, when its app may have another owner.
func TestTrafficIsDatedWithinTheLease(t *testing.T) {
	l := localApps{byID: map[string]*localApp{}}
	for _, step := range []struct {
		nowMs  int64
		leased bool
		wantMs int64
	}{{5000, true, 5000}, {6000, true, 6000}, {90_000, false, 7000}, {91_000, false, 7000}, {92_000, true, 92_000}} {
		l.begin(step.nowMs, step.leased)
		l.update("shop", step.nowMs, func(a *localApp) { a.Counters[meter.InboundREST]++ })
		if l.trafficMs != step.wantMs {
			t.Errorf("traffic that is measured at %d is dated %d, want %d", step.nowMs, l.trafficMs, step.wantMs)
		}
	}
}
