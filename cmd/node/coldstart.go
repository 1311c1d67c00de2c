package node

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/raftstore"
)

// coldStart is when the cluster came back from a stop of all its nodes, or another outage. The log has that time by the clock of the node
// that led then, which may be wrong. So a node that was there counts from when it learned of it, on its own monotonic clock.
type coldStart struct {
	mu      sync.Mutex
	version uint64                    // of the newest view it has seen
	ms      int64                     // as in the log; 0: never
	at      atomic.Pointer[time.Time] // by this node's clock; nil: never
}

// look takes in a view of the log, as this boot's cluster sees it. A boot becomes a member only after its cluster has seen all that was
// committed before. So if it is a member when a new cold start appears, that was committed just now.
func (c *coldStart) look(v *raftstore.View, boot string, now, clusterNow time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.Table.Version <= c.version {
		return
	}
	c.version = v.Table.Version
	if v.ColdMs == c.ms {
		return
	}
	c.ms = v.ColdMs
	member := slices.ContainsFunc(v.Members, func(m raftstore.Member) bool { return m.Boot == boot })
	if age := clusterNow.Sub(time.UnixMilli(v.ColdMs)); !member && age > 0 {
		now = now.Add(-age)
	}
	c.at.Store(&now)
}

// until is when a time after the cold start ends; zero if there was none.
func (c *coldStart) until(grace time.Duration) time.Time {
	at := c.at.Load()
	if at == nil {
		return time.Time{}
	}
	return at.Add(grace)
}

// graceEnd is until when clients may still return that an outage of the cluster left with nowhere to go; zero if there was none. It is
// asked for each batch of a channel, so it takes no lock. A node that lived through the outage knows of it before it has its lease
// again. Others learn of it from the log.
func (b *boot) graceEnd() time.Time {
	grace := b.node.cfg.StateEvents.RestartGrace
	end := b.members.cold.until(grace)
	if at := b.cluster.Returned(); !at.IsZero() && end.Before(at.Add(grace)) {
		end = at.Add(grace)
	}
	return end
}
