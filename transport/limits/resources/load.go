package resources

import (
	"maps"
	"slices"
)

// Load is what a node's channels hold and need, in bytes.
type Load struct {
	Retained int64 // on owners and replicas
	Reserved int64 // for a failover; new clients must leave it free
	Failover bool  // the members have changed recently, so new clients probably come from another node
	Departed bool  // that change was a node that left
	Shared   bool  // several apps use the node, and the caller limits the large ones by Guard.LargeAppRoom
}

// Memory is a node's part of the memory of the process, in bytes. The zero value has no limit.
type Memory struct {
	Limit    int64
	Capacity int64 // for Load.Retained
	Full     bool  // the node should not take new replicas
	Tight    bool  // the buffers of a transfer at full speed could make the node refuse everything
}

// transferRoom bounds what the transfer of replicas adds to the memory in use: its windows, the links' growing queues, and their garbage.
const transferRoom = 16 << 20

// Attach tells the guard about a node's load until detach is called. load must not block.
func (g *Guard) Attach(load func() Load) (detach func()) {
	if g == nil {
		return func() {}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.loads == nil {
		g.loads = map[int]func() Load{}
	}
	g.number++
	n := g.number
	g.loads[n] = load
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.loads, n)
	}
}

// load adds up the attached nodes.
func (g *Guard) load() (sum Load, nodes int) {
	g.mu.Lock()
	loads := slices.Collect(maps.Values(g.loads))
	g.mu.Unlock()
	for _, load := range loads {
		l := load()
		sum = Load{sum.Retained + l.Retained, sum.Reserved + l.Reserved, sum.Failover || l.Failover, sum.Departed || l.Departed, sum.Shared || l.Shared}
	}
	return sum, len(loads)
}

// Memory returns the part of each attached node, as of the last sample.
func (g *Guard) Memory() Memory {
	if g == nil || g.share.Load() == nil {
		return Memory{}
	}
	return *g.share.Load()
}

// sample updates all decisions from the memory in use.
func (g *Guard) sample(u usage) {
	b := &g.memory
	load, nodes := g.load()
	b.setLoad(load)
	b.sample(u, b.limit)
	g.inflight.Resize(b.inflightSize(g.inflight.Used()))
	g.operatorPool.Resize(b.limit / 8)
	n := int64(max(nodes, 1))
	g.share.Store(&Memory{
		Limit: b.limit / n, Capacity: max(b.percent(retainedAt)-b.other, 0) / n,
		Full: b.limit > 0 && b.estimate > b.percent(fullAt), Tight: b.limit > 0 && b.estimate > b.percent(totalAt)-transferRoom,
	})
}
