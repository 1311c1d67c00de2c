package cluster

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/gossip"
)

// seedDirectory is the directory of a gateway node. It polls the join addresses while the node has no lease. With a lease, the view
// has the addresses of the core nodes.
type seedDirectory struct {
	latest atomic.Pointer[seedResult]
}

type seedResult struct {
	nodes      []gossip.Node
	unanswered []string
}

func (d *seedDirectory) Nodes() []gossip.Node   { return d.latest.Load().nodes }
func (d *seedDirectory) Unanswered() []string   { return d.latest.Load().unanswered }
func (d *seedDirectory) ForeignSeeds() []string { return nil }
func (d *seedDirectory) Stats() gossip.Stats    { return gossip.Stats{} }

// run polls until the node stops. obstacle explains why the node has not joined although the seeds answer.
func (d *seedDirectory) run(self *localMember, obstacle func() string) {
	tick := time.NewTicker(gossip.RetryEvery)
	defer tick.Stop()
	warnAt := time.Now().Add(gossip.WarnAfter)
	for {
		var found seedResult
		var err error
		if self.leaseHeld() {
			warnAt = time.Now().Add(gossip.WarnAfter)
		} else if found.nodes, err = gossip.Fetch(self.ctx, self.cfg.Net, self.cfg.Join); err != nil {
			found.unanswered = self.cfg.Join
		}
		found.nodes = gossip.WithoutForeign(found.nodes, self.clusterID())
		if was := d.latest.Swap(&found); !slices.Equal(was.nodes, found.nodes) {
			self.wake.reconciler.Raise()
		}
		if time.Now().After(warnAt) && self.ctx.Err() == nil {
			warnAt = time.Now().Add(gossip.WarnEvery)
			if len(found.unanswered) > 0 {
				self.log.Warn("no core node answers; node.join must name the gossip addresses of running core nodes",
					"addresses", strings.Join(found.unanswered, ", "), "reason", err)
			} else if reason := obstacle(); reason != "" {
				self.log.Warn("this gateway node cannot join the cluster", "reason", reason)
			}
		}
		if !sleep.Until(self.ctx, tick.C) {
			return
		}
	}
}
