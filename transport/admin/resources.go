package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"innkeeper/transport/limits/resources"
)

// What clients may use of the machine.
var (
	sockets     = desc("client_sockets", "Open client sockets, including those of HTTP requests.")
	socketsMax  = desc("client_sockets_max", "Maximum number of client sockets: the file descriptor limit minus the node's reserve.")
	memoryUsed  = desc("memory_used_bytes", "Memory in use at the last garbage collection, plus the load admitted since then.")
	memoryLimit = desc("memory_limit_bytes", "Memory limit of this process, derived from GOMEMLIMIT, its cgroup and the machine's memory.")
	shortOf     = desc("short", "1 while this node rejects clients, channels or messages because it is low on a resource (descriptors or memory), else 0.", "resource")
	shortageHit = desc("short_refused_total", "Rejections caused by low resources, by kind: socket, client, channel or message.", "kind")
)

var addressRefused = desc("address_refused_total", "Requests rejected by a per-address limit: sign_ins, connections or requests.", "limit")

// AddressCollector exports the refused requests by the limit of client addresses that they exceeded, read at each scrape.
func AddressCollector(read func() map[string]uint64) prometheus.Collector {
	return collectorFunc(func(out chan<- prometheus.Metric) {
		for limit, n := range read() {
			counter(out, addressRefused, n, limit)
		}
	})
}

// ResourceCollector exports what clients use of the machine, read at each scrape.
func ResourceCollector(read func() resources.Stats) prometheus.Collector {
	return collectorFunc(func(out chan<- prometheus.Metric) {
		s := read()
		gauge(out, sockets, s.Sockets)
		gauge(out, socketsMax, s.SocketsMax)
		gauge(out, memoryUsed, s.MemoryUsed)
		gauge(out, memoryLimit, s.MemoryLimit)
		gauge(out, shortOf, one(s.ShortOfDescriptors), "descriptors")
		gauge(out, shortOf, one(s.ShortOfMemory), "memory")
		for kind, n := range s.Refused {
			counter(out, shortageHit, n, kind)
		}
	})
}
