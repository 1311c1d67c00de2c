package cluster

import (
	"sync/atomic"

	"innkeeper/cluster/link"
)

// Stats are counters since New. All but the gauges only grow.
type Stats struct {
	link.Stats
	LeasesGranted    uint64 // by this node as leader
	LeasesLost       uint64 // of this node
	DeathsCommitted  uint64 // by this node as leader
	PlansCommitted   uint64
	PlansConflicted  uint64
	PartitionsMoved  uint64 // from a member that lives to another, by this node as leader
	GossipForeign    uint64 // gossip about nodes of other clusters, ignored
	GossipPackets    uint64 // received
	GossipPacketsBad uint64 // packets that could not be sent
}

// counters are Stats as they are counted.
type counters struct {
	leasesGranted, leasesLost, deathsCommitted       atomic.Uint64
	plansCommitted, plansConflicted, partitionsMoved atomic.Uint64
}

// Stats reads the counters.
func (c *Cluster) Stats() Stats {
	n, g := &c.count, c.role.Stats()
	return Stats{
		Stats:         c.links.Stats(),
		LeasesGranted: n.leasesGranted.Load(), LeasesLost: n.leasesLost.Load(), DeathsCommitted: n.deathsCommitted.Load(),
		PlansCommitted: n.plansCommitted.Load(), PlansConflicted: n.plansConflicted.Load(), PartitionsMoved: n.partitionsMoved.Load(),
		GossipForeign: g.Foreign, GossipPackets: g.Packets, GossipPacketsBad: g.SendErrors,
	}
}
