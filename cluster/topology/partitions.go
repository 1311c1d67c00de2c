package topology

import (
	"slices"

	"innkeeper/cluster/ring"
)

// Owners returns the candidates that should own partitions: those in the preferred region, or all if it has none. The preference has no
// effect until every candidate has a region, because the first node that names one would otherwise receive all partitions.
func (t Topology) Owners(candidates []string) []string {
	preferred := slices.DeleteFunc(slices.Clone(candidates), func(node string) bool { return !t.Preferred(node) })
	if len(preferred) == 0 || !t.locates(candidates, Region) {
		return candidates
	}
	return preferred
}

// Replicas orders the candidates by their priority as replicas of a partition. placed are the nodes that already have a copy, beginning
// with the owner; the result omits them. Every prefix covers as many failure domains as possible. Among equals, nodes in the owner's region
// come first, because publishes wait for them, and rendezvous hashing decides the rest.
func (t Topology) Replicas(part uint32, placed, candidates []string) []string {
	return t.replicas(part, placed, candidates, len(candidates))
}

func (t Topology) replicas(part uint32, placed, candidates []string, n int) []string {
	order := slices.DeleteFunc(ring.Order(part, candidates), func(node string) bool { return slices.Contains(placed, node) })
	if len(t.Locations) == 0 {
		return order[:min(n, len(order))]
	}
	home := t.Locations[placed[0]]
	near := func(node string) bool { return home.mayShare(t.Locations[node], Region) }
	return t.spread(placed, order, len(placed)+n, near)[len(placed):]
}

// Place is [ring.Place] with each partition's follower outside the failure domain of its owner. Zones do not influence owners, so
// introducing them moves no partition.
func (t Topology) Place(table ring.Table, live []string, bounced map[string]bool, inSync func(part uint32) []string) []ring.Change {
	blind := ring.Place(table, t.Owners(live), bounced, inSync)
	if len(t.Locations) == 0 {
		return blind
	}
	var changes []ring.Change
	for i, slot := range table.Apply(blind).Slots {
		was := table.Slots[i]
		next := ring.Change{Part: uint32(i), Owner: slot.Owner, Bump: slot.Owner == was.Owner && slot.Epoch != was.Epoch}
		if first := t.replicas(next.Part, []string{slot.Owner}, live, 1); len(first) > 0 {
			next.Follower = first[0]
		}
		if next.Owner != was.Owner || next.Follower != was.Follower || next.Bump {
			changes = append(changes, next)
		}
	}
	return changes
}
