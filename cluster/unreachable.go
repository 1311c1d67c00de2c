package cluster

import (
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/ring"
)

// unreachableOwners tracks since when this node has had no link, direct or relayed, with each owner of a partition.
type unreachableOwners map[Peer]time.Time

// update returns the owners that have been unreachable for unlinkedFor. An owner that has failed loses its partitions sooner.
func (u unreachableOwners) update(view *View, linked func(node string) bool, now time.Time) (nodes []string) {
	down := unreachableOwners{}
	for _, p := range view.live() {
		if linked(p.Node) || !view.owns(p.Node) {
			continue
		}
		since, known := u[p]
		if !known {
			since = now
		}
		if down[p] = since; now.Sub(since) >= unlinkedFor {
			nodes = append(nodes, p.Node)
		}
	}
	clear(u)
	maps.Copy(u, down)
	return nodes
}

func (v *View) owns(node string) bool {
	return slices.ContainsFunc(v.Table.Slots, func(s ring.Slot) bool { return s.Owner == node })
}

// UnreachableOwners lists the owners of partitions that this node has been unable to reach for a while. It cannot serve their channels.
func (c *Cluster) UnreachableOwners() []string { return c.outages.latest.Load().unreachableOwners }
