package usagefiles

import (
	"context"
	"slices"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/transport/billing/meter"
)

const (
	copiesPoll = 250 * time.Millisecond
	// copiesPatience is how long AwaitCopies waits without progress. Members begin to fetch within one step.
	copiesPatience = 3 * stepEvery
)

// AwaitCopies blocks until all other members that respond have every usage file, so that this node's disk can be discarded. It gives up
// with a warning when ctx ends or the members make no progress. It may be called concurrently with Run.
func (k *Keeper) AwaitCopies(ctx context.Context) {
	if k.c.Dir == "" {
		return
	}
	missing := k.missingCopies(ctx)
	if missing == 0 {
		return
	}
	k.c.Logger.Info("waiting for other nodes to copy usage files", "missing_copies", missing)
	tick := time.NewTicker(copiesPoll)
	defer tick.Stop()
	for progressed := time.Now(); ctx.Err() == nil && time.Since(progressed) < copiesPatience; {
		sleep.Until(ctx, tick.C)
		switch n := k.missingCopies(ctx); {
		case ctx.Err() != nil: // requests were canceled, so n is too low
		case n == 0:
			return
		case n < missing:
			missing, progressed = n, time.Now()
		}
	}
	k.c.Logger.Warn("other nodes still lack usage files; keep this node's data directory until innkeeper_usage_files_missing is 0 on one of them",
		"missing_copies", missing, "dir", k.c.Dir)
}

// missingCopies counts the files that other members have yet to fetch. Blocks that are still in the log need no copy from this node.
func (k *Keeper) missingCopies(ctx context.Context) (n int) {
	var offloaded []block
	for _, row := range k.rows(meter.TableBlocks) {
		if file, inline, err := meter.FileOf(row); err == nil && !inline {
			offloaded = append(offloaded, block{file: file})
		}
	}
	for _, node := range k.c.Cluster.Others() {
		for some := range slices.Chunk(offloaded, offloadPerStep) {
			held, err := k.files.heldBy(ctx, node, some)
			if err != nil {
				break // the node is stopping too, or unreachable
			}
			n += len(some) - len(held)
		}
	}
	return n
}
