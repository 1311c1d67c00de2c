package recorder

import (
	"slices"
	"sync"

	"innkeeper/cluster/tables"
)

// Joins collects the boots that this node admits as the leader, also before it has taken over the meter. Each sample empties it.
type Joins struct {
	c *Config

	mu     sync.Mutex
	live   []tables.Member
	joined []string
}

// OnMembers must be called with the live members after each change. It does not block.
func (j *Joins) OnMembers(live []tables.Member) {
	self := j.c.Cluster.Self().Boot
	// Until this boot is a member, a change may be an old entry of the partition log.
	admits := j.c.Cluster.IsLeader() && slices.ContainsFunc(live, func(m tables.Member) bool { return m.Boot == self })
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, m := range live {
		if admits && len(j.live) > 0 && m.Boot != self && !slices.Contains(j.live, m) {
			j.joined = append(j.joined, m.Boot)
		}
	}
	j.live = slices.Clone(live)
}

// take returns the boots that have joined since the previous call.
func (j *Joins) take() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	joined := j.joined
	j.joined = nil
	return joined
}
