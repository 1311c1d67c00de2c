package sim

import (
	"context"
	"sync"
	"time"

	"innkeeper/transport/limits/resources"
)

// baseMemory is what a simulated node uses apart from its channels.
const baseMemory = 1 << 20

// limitMemory returns the guard for the node's next process, or nil if it has no limit. start runs the guard until stop is called, and
// reports a violation if the process exceeds its limit.
func (n *Node) limitMemory() (guard *resources.Guard, start func() (stop func())) {
	if n.Index >= len(n.sim.Options.Memory) {
		return nil, func() func() { return func() {} }
	}
	limit := n.sim.Options.Memory[n.Index]
	guard, run := resources.Simulated(limit, baseMemory)
	return guard, func() func() {
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { run(ctx) })
		running.Go(func() {
			for guard.Stats().MemoryUsed <= limit {
				select {
				case <-time.After(100 * time.Millisecond):
				case <-ctx.Done():
					return
				}
			}
			n.sim.violate("G12", "node %d uses %d bytes, and its limit is %d", n.Index, guard.Stats().MemoryUsed, limit)
		})
		return func() {
			cancel()
			running.Wait()
		}
	}
}
