package cluster

import "time"

// Linked returns the ids of the other core nodes to which a link is up.
func (c *Cluster) Linked() (nodes []string) { return c.linkedCore() }

// Boottime reads the clock on which leases are counted. It keeps running while the machine is suspended.
func (c *Cluster) Boottime() time.Duration { return c.cfg.Boottime() }
