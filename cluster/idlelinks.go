package cluster

import (
	"context"
	"slices"
	"time"

	"innkeeper/actor/std/sleep"
)

const (
	// congestedFrom is well below the queueing delay at which flow control holds a saturated link.
	congestedFrom = 10 * time.Millisecond
	// After congestion, the links must be idle in idleSamples consecutive samples.
	idleSamples     = 5
	idleSampleEvery = 100 * time.Millisecond
)

// awaitIdleLinks returns when no link between the core nodes among nodes is congested, or when ctx ends.
func awaitIdleLinks(ctx context.Context, nodes []string, queueDelay func(ctx context.Context, node string) time.Duration) {
	congested := func(node string) bool { return !IsGateway(node) && queueDelay(ctx, node) >= congestedFrom }
	tick := time.NewTicker(idleSampleEvery)
	defer tick.Stop()
	for needed := 1; ctx.Err() == nil; {
		if slices.ContainsFunc(nodes, congested) {
			needed = idleSamples
		} else if needed--; needed == 0 {
			return
		}
		sleep.Until(ctx, tick.C)
	}
}
