package cluster

import "time"

// Linked returns the ids of the other nodes to which a link is up.
func (c *Cluster) Linked() (nodes []string) {
	for node := range c.links.sessions() {
		if node != c.me.Node {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// Boottime reads the clock on which leases are counted. It keeps running while the machine is suspended.
func (c *Cluster) Boottime() time.Duration { return c.cfg.Boottime() }
