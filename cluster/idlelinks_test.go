package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestRebalancingWaitsForIdleLinks(t *testing.T) {
	const never = time.Hour
	for _, c := range []struct{ congestedFor, want time.Duration }{
		{0, 0}, {950 * time.Millisecond, 900*time.Millisecond + idleSamples*idleSampleEvery}, {never, prepareFor},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), prepareFor)
			defer cancel()
			began := time.Now()
			awaitIdleLinks(ctx, []string{"n1", "n2"}, func(_ context.Context, node string) time.Duration {
				// A saturated link is sometimes empty for a moment.
				if since := time.Since(began); node == "n2" && since < c.congestedFor && since != 3*idleSampleEvery {
					return congestedFrom
				}
				return 0
			})
			if took := time.Since(began); took != c.want {
				t.Errorf("congested for %v: waited %v, want %v", c.congestedFor, took, c.want)
			}
		})
	}
}
