package resources

import (
	"context"
	"log/slog"
	"math"
	"time"

	"innkeeper/transport/limits/inflight"
)

// Simulated returns a guard for a node in a simulation, which shares its process with others. The node uses base bytes plus what its
// channels retain. run samples until ctx ends.
func Simulated(limit, base int64) (g *Guard, run func(context.Context)) {
	return SimulatedWith(limit, func() int64 { return base })
}

// SimulatedWith is Simulated for a node whose other memory changes, for example with its clients.
func SimulatedWith(limit int64, other func() int64) (g *Guard, run func(context.Context)) {
	g = &Guard{log: slog.New(slog.DiscardHandler), operatorPool: inflight.Pool{AdmitsOne: true}}
	g.socketsMax.Store(math.MaxInt64)
	g.memory.limit = limit
	var collections uint64
	sample := func() {
		load, _ := g.load()
		collections++
		g.memory.load = load // the collection is exact, and takes no time
		g.sample(usage{live: other() + load.Retained, collections: collections})
		g.publish()
	}
	sample()
	return g, func(ctx context.Context) {
		tick := time.NewTicker(memoryEvery)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				sample()
			case <-ctx.Done():
				return
			}
		}
	}
}
