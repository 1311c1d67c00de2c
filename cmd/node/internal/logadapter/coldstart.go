package logadapter

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/raftstore"
)

// coldStart tracks when the cluster recovered from an outage, such as a stop of all nodes. The partition log records that time by the
// leader's clock, which may be wrong, so a node that witnessed the recovery measures from when it learned of it.
type coldStart struct {
	mu      sync.Mutex
	version uint64                    // of the newest view it has seen
	ms      int64                     // as in the log; 0: never
	at      atomic.Pointer[time.Time] // by this node's clock; nil: never
}

// look processes a view. A boot becomes a member only after it has seen everything that was committed before. So if it is already a
// member when a new cold start appears, that cold start was committed just now.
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

// until returns the time of the cold start plus grace, or zero if there was none.
func (c *coldStart) until(grace time.Duration) time.Time {
	at := c.at.Load()
	if at == nil {
		return time.Time{}
	}
	return at.Add(grace)
}
