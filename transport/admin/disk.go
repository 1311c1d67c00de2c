package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// DiskStats describes a node's disk.
type DiskStats struct {
	Conditions   []string // all that exist
	Condition    string   // the current one
	OutOfService bool     // the node has handed over its work because of its disk
	Impaired     bool     // it has handed over its partitions for another reason
	Handovers    uint64
	Writes       uint64
	WriteTime    time.Duration // sum over Writes
	Free, Size   uint64        // bytes; Size is 0 on a node without a message store
}

var (
	diskCondition    = desc("disk_condition", "1 for the current condition of this node's disk, 0 for the others.", "condition")
	diskOutOfService = desc("disk_out_of_service", "1 while this node has handed over its partitions because of its disk, else 0.")
	nodeImpaired     = desc("node_impaired", "1 while this node has handed over its partitions because of a problem other than its disk, such as repeated stalls, else 0.")
	diskHandovers    = desc("disk_handovers_total", "Times that this node handed over its partitions or left the cluster because of its disk.")
	diskWrites       = desc("disk_writes_total", "Writes and syncs of the Raft log and of the message store's write-ahead log.")
	diskWriteSeconds = desc("disk_write_seconds_total", "Total duration of those writes and syncs.")
	diskFree         = desc("disk_free_bytes", "Free space on the volume of the message store.")
	diskSize         = desc("disk_size_bytes", "Size of the volume of the message store.")
)

func collectDisk(out chan<- prometheus.Metric, s DiskStats) {
	for _, c := range s.Conditions {
		gauge(out, diskCondition, one(c == s.Condition), c)
	}
	gauge(out, diskOutOfService, one(s.OutOfService))
	gauge(out, nodeImpaired, one(s.Impaired))
	counter(out, diskHandovers, s.Handovers)
	counter(out, diskWrites, s.Writes)
	out <- prometheus.MustNewConstMetric(diskWriteSeconds, prometheus.CounterValue, s.WriteTime.Seconds())
	if s.Size > 0 {
		gauge(out, diskFree, s.Free)
		gauge(out, diskSize, s.Size)
	}
}
