package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/transport/limits/budget"
)

var (
	appMemory        = desc("app_memory_bytes", "Estimated memory of an app on this node, by role: owner or replica for its channels, and clients for its connections and subscriptions.", "app", "role")
	appMemoryFull    = desc("app_memory_full", "1 while an app has used up its share of the cluster's memory, else 0.", "app")
	appMemoryRefused = desc("app_memory_refused_total", "Requests that this node rejected because an app had used up its share of memory or its retainedBytes limit.", "app")
)

// MemoryCollector exports the memory of each app, read at each scrape.
func MemoryCollector(read func() map[string]budget.AppStats) prometheus.Collector {
	return collectorFunc(func(out chan<- prometheus.Metric) {
		for app, s := range read() {
			gauge(out, appMemory, s.Owned, app, "owner")
			gauge(out, appMemory, s.Replica, app, "replica")
			gauge(out, appMemory, s.Clients, app, "clients")
			gauge(out, appMemoryFull, one(s.AtShare), app)
			counter(out, appMemoryRefused, s.Refused, app)
		}
	})
}
