// Package topology places replicas and Raft voters so that a cluster survives the loss of a failure domain.
//
// Failure domains form a hierarchy: a region contains zones, and a zone contains nodes. A node with an unknown location shares a domain
// with no other node, so locations can be introduced one node at a time. Without any locations, placement is that of package ring.
//
// The package is pure: every node computes the same answers from the same members.
package topology

import "slices"

// Level is a level of the hierarchy of failure domains.
type Level string

// The levels.
const (
	Zone   Level = "zone"
	Region Level = "region"
)

// MinDomains is the number of failure domains that a quorum needs to survive the loss of one of them.
const MinDomains = 3

// Location is where a node runs. An empty field is unknown. Zone names need to be unique only within a region.
type Location struct{ Region, Zone string }

// known reports whether the location identifies a domain of the level.
func (l Location) known(level Level) bool {
	return level == Region && l.Region != "" || level == Zone && l.Zone != ""
}

// shares reports whether two locations are known to be in the same domain of the level.
func (l Location) shares(other Location, level Level) bool {
	return l.known(level) && other.known(level) && l.mayShare(other, level)
}

// mayShare reports whether nothing rules out that two locations are in the same domain of the level.
func (l Location) mayShare(other Location, level Level) bool {
	compatible := func(a, b string) bool { return a == "" || b == "" || a == b }
	return compatible(l.Region, other.Region) && (level == Region || compatible(l.Zone, other.Zone))
}

// Topology is the locations of a cluster's nodes, and the goals of placement. The zero value has no locations.
type Topology struct {
	Locations map[string]Location // by node ID
	// Survive is the level whose loss the cluster must survive. Empty means Zone.
	Survive Level
	// PreferredRegion is where owners and the leader should run. It may be empty.
	PreferredRegion string
}

// Level returns the level whose loss the cluster must survive.
func (t Topology) Level() Level {
	if t.Survive == Region {
		return Region
	}
	return Zone
}

// Together reports whether the loss of one failure domain is known to take down both nodes.
func (t Topology) Together(a, b string) bool {
	return t.Locations[a].shares(t.Locations[b], t.Level())
}

// Preferred reports whether a node is in the preferred region.
func (t Topology) Preferred(node string) bool {
	return t.PreferredRegion != "" && t.Locations[node].Region == t.PreferredRegion
}

// locates reports whether the failure domain of every node is known.
func (t Topology) locates(nodes []string, level Level) bool {
	return !slices.ContainsFunc(nodes, func(node string) bool { return !t.Locations[node].known(level) })
}

// spread moves candidates to the end of chosen until that has n nodes. Each step takes the candidate that shares the fewest failure
// domains with the chosen nodes, then one for which near is true, then the earliest.
func (t Topology) spread(chosen, candidates []string, n int, near func(node string) bool) []string {
	chosen, candidates = slices.Clone(chosen), slices.Clone(candidates)
	for len(chosen) < n && len(candidates) > 0 {
		var best int
		var lowest [3]int
		for i, node := range candidates {
			var cost [3]int
			if t.Level() == Region {
				cost[0] = t.sharing(node, chosen, Region)
			}
			cost[1] = t.sharing(node, chosen, Zone)
			if !near(node) {
				cost[2] = 1
			}
			if i == 0 || slices.Compare(cost[:], lowest[:]) < 0 {
				best, lowest = i, cost
			}
		}
		chosen = append(chosen, candidates[best])
		candidates = slices.Delete(candidates, best, best+1)
	}
	return chosen
}

// sharing counts the nodes that are known to be in the same domain as node.
func (t Topology) sharing(node string, nodes []string, level Level) (n int) {
	at := t.Locations[node]
	for _, other := range nodes {
		if at.shares(t.Locations[other], level) {
			n++
		}
	}
	return n
}
