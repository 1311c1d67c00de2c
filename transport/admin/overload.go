package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// OverloadStats describes how a node slows down and sheds load.
type OverloadStats struct {
	PublishersWaiting                   int64
	PublishesDelayed, PublishesRejected uint64
	DeliveriesSkipped, ReadsDeferred    uint64
	LinkDelays                          map[string]time.Duration // by node
}

var (
	publishersWaiting = desc("publishers_waiting", "Connections and requests on this node whose publish is waiting because the cluster is overloaded.")
	publishesDelayed  = desc("publishes_delayed_total", "Publishes that had to wait because too many bytes were in flight to their channel's node.")
	publishesRejected = desc("publishes_overloaded_total", "Publishes that were rejected or abandoned during that wait.")
	deliveriesSkipped = desc("deliveries_skipped_total", "Deliveries that this node skipped because a link or its own gateway was behind. Subscribers receive them later or are notified.")
	readsDeferred     = desc("reads_deferred_total", "Pages of history or presence that this node did not send because the link was busy. The request is repeated.")
	linkDelay         = desc("link_delay_seconds", "How long a frame waits behind others on the link to the other node.", "node")
)

// OverloadCollector exports OverloadStats, read at each scrape.
type OverloadCollector func() OverloadStats

// Describe implements prometheus.Collector. It sends nothing, because the links vary.
func (OverloadCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c OverloadCollector) Collect(out chan<- prometheus.Metric) {
	s := c()
	gauge(out, publishersWaiting, s.PublishersWaiting)
	counter(out, publishesDelayed, s.PublishesDelayed)
	counter(out, publishesRejected, s.PublishesRejected)
	counter(out, deliveriesSkipped, s.DeliveriesSkipped)
	counter(out, readsDeferred, s.ReadsDeferred)
	for node, delay := range s.LinkDelays {
		gauge(out, linkDelay, delay.Seconds(), node)
	}
}
