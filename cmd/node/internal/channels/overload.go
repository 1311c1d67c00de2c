package channels

import (
	"time"

	"innkeeper/channel/backpressure"
	"innkeeper/cluster"
	"innkeeper/transport/admin"
	"innkeeper/transport/limits/resources"
)

// newShedder returns what the host sends its frames for gateways through.
func newShedder(cfg Config) *backpressure.Shedder {
	c := cfg.View.Cluster
	gateways, multicaster := cfg.Regional.ForHost()
	return backpressure.New(backpressure.Config{Gateways: gateways, Multicaster: multicaster, Backlog: func(node string) backpressure.Backlog {
		return backpressure.Backlog(c.Congestion().Backlog(node))
	}})
}

// congestedDelay is twice the queueing delay at which flow control holds a link that publishers saturate.
const congestedDelay = 50 * time.Millisecond

// congested returns host.Config.Congested. A node with little free memory treats all links as congested, so that its queues stay short.
func congested(c *cluster.Cluster, guard *resources.Guard) func(node string) bool {
	return func(node string) bool {
		backlog := c.Congestion().Backlog(node)
		return backlog.Busy || backlog.Delay >= congestedDelay || guard.Memory().Tight
	}
}

// OverloadCollector exports how the plane slows down and sheds load.
func (p *Plane) OverloadCollector(c *cluster.Cluster) admin.OverloadCollector {
	return func() admin.OverloadStats {
		g, shed := p.Gateway.Stats(), p.Shedder.Stats()
		delays := map[string]time.Duration{}
		for node, backlog := range c.Congestion().Backlogs() {
			delays[node] = backlog.Delay
		}
		return admin.OverloadStats{
			PublishersWaiting: g.Throttled, PublishesDelayed: g.PublishesDelayed, PublishesRejected: g.PublishesRejected,
			DeliveriesSkipped: shed.SkippedDeliveries + g.Shed, ReadsDeferred: shed.DeferredReads, LinkDelays: delays,
		}
	}
}
