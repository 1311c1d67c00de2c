package admin

import "github.com/prometheus/client_golang/prometheus"

// MulticastStats describes the delivery of messages to other regions.
type MulticastStats struct {
	Messages, Copies, Forwarded uint64
	Direct                      int
}

var (
	regionMessages  = desc("region_messages_total", "Messages that this node delivered to other regions, counted once for each region with subscribers.")
	regionCopies    = desc("region_copies_total", "Copies of those messages that crossed to other regions. Equals innkeeper_region_messages_total while forwarding works.")
	regionForwarded = desc("region_forwarded_total", "Messages from other regions that this node passed on within its own region.")
	regionDirect    = desc("region_direct_nodes", "Nodes in other regions that get their own copies from this node because no forwarder reaches them.")
)

// MulticastCollector exports MulticastStats, read at each scrape.
func MulticastCollector(read func() MulticastStats) prometheus.Collector {
	return collectorFunc(func(out chan<- prometheus.Metric) {
		s := read()
		out <- prometheus.MustNewConstMetric(regionMessages, prometheus.CounterValue, float64(s.Messages))
		out <- prometheus.MustNewConstMetric(regionCopies, prometheus.CounterValue, float64(s.Copies))
		out <- prometheus.MustNewConstMetric(regionForwarded, prometheus.CounterValue, float64(s.Forwarded))
		out <- prometheus.MustNewConstMetric(regionDirect, prometheus.GaugeValue, float64(s.Direct))
	})
}
