package workers

import (
	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/workers"
	"innkeeper/transport/auth"
)

// declaresReceipts reports whether a worker's jobs record their positions, and the cluster supports that. The declaration is a query
// parameter, because older nodes refuse unknown fields in the body.
func (c *call) declaresReceipts(joining bool) bool {
	if c.r.URL.Query().Get("receipts") != "true" {
		return false
	}
	features := c.cfg.Features
	if features.Active(protocol.JobReceipts) {
		return true
	}
	support := features.Check(protocol.JobReceipts)
	return support.Usable() || joining && support.Pending() && features.Require(c.ctx, protocol.JobReceipts) == nil
}

// claims returns what the token of an assignment states.
func (c *call) claims(ch workers.Channel) auth.Assignment {
	a := auth.Assignment{Channel: ch.Name, Fence: ch.Token}
	if ch.Start.FloorMs != 0 {
		a.Group, a.FloorMs, a.UnservedMs, a.Blocked = c.group, ch.Start.FloorMs, ch.Start.UnservedMs, ch.Start.Blocked
	}
	return a
}
