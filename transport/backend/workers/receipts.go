package workers

import (
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/workers"
	"innkeeper/transport/auth"
)

// declaresReceipts reports whether a worker's jobs record their positions, and the cluster supports that. The declaration is a query
// parameter, because older nodes refuse unknown fields in the body.
func (c *call) declaresReceipts(joining bool) bool {
	return c.r.URL.Query().Get("receipts") == "true" && c.mayUseFeature(protocol.JobReceipts, joining)
}

// mayUseFeature waits for nodes that are starting only if the worker joins, because a renewal must not be delayed.
func (c *call) mayUseFeature(f protocol.Feature, joining bool) bool {
	features := c.cfg.Features
	if features.Active(f) {
		return true
	}
	support := features.Check(f)
	return support.Usable() || joining && support.Pending() && features.Require(c.ctx, f) == nil
}

// claims returns what the token of an assignment states.
func (c *call) claims(ch workers.Channel) auth.Assignment {
	a := auth.Assignment{Channel: ch.Name, Fence: ch.Token}
	if ch.Start.FloorMs != 0 {
		a.Group, a.FloorMs, a.UnservedMs, a.Blocked = c.group, ch.Start.FloorMs, ch.Start.UnservedMs, ch.Start.Blocked
	}
	return a
}
