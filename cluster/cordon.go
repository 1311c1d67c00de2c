package cluster

import "slices"

// Cordon names the members that must not own or replicate partitions, replacing the previous set. They remain members and keep
// their clients. The set is not in the log: the leader applies its own to ownership, and each owner applies its own to replicas.
func (c *Cluster) Cordon(nodes []string) {
	c.self.cordoned.Store(new(slices.Clone(nodes)))
	c.stateChanged()
}

// candidates returns the nodes that partitions may be placed on. A leaving node keeps its partitions if only cordoned nodes could take them.
func (v *View) candidates(members []Member) []string {
	rest := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return slices.Contains(v.cordoned, m.Node) })
	if nodes := eligible(rest); len(nodes) > 0 {
		return nodes
	}
	return eligible(members)
}

// uncordoned removes the cordoned nodes from candidates, unless none would remain.
func (v *View) uncordoned(candidates []string) []string {
	rest := slices.DeleteFunc(slices.Clone(candidates), func(node string) bool { return slices.Contains(v.cordoned, node) })
	if len(rest) == 0 {
		return candidates
	}
	return rest
}
