package cluster

import "slices"

// Cordon names the members that must not own or replicate partitions, replacing the previous set. They remain members and keep
// their clients. The set is not in the log: the leader applies its own to ownership, and each owner applies its own to replicas.
func (c *Cluster) Cordon(nodes []string) {
	c.cordoned.Store(new(slices.Clone(nodes)))
	c.observe.poke()
	c.desk.wake.poke()
}

// placementView is the committed view together with the cordoned nodes.
func (c *Cluster) placementView() *View {
	view, nodes := c.cfg.Log.View(), c.cordoned.Load()
	if nodes == nil || len(*nodes) == 0 {
		return view
	}
	with := *view
	with.cordoned = *nodes
	return &with
}

// uncordoned removes the cordoned nodes from candidates, unless none would remain.
func (v *View) uncordoned(candidates []string) []string {
	rest := slices.DeleteFunc(slices.Clone(candidates), func(node string) bool { return slices.Contains(v.cordoned, node) })
	if len(rest) == 0 {
		return candidates
	}
	return rest
}
