package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// ClockStats describes a node's wall clock.
type ClockStats struct {
	Offset       time.Duration // ahead of cluster time; negative if it is behind
	Synchronized bool          // cluster time derives from an agreeing majority
}

var (
	clockOffset       = desc("clock_offset_seconds", "Offset of this node's wall clock from cluster time, in seconds. Positive if the clock is ahead.")
	clockSynchronized = desc("clock_synchronized", "1 if this node's cluster time derives from a majority of agreeing clocks, else 0.")
)

func collectClock(out chan<- prometheus.Metric, s ClockStats) {
	gauge(out, clockOffset, s.Offset.Seconds())
	gauge(out, clockSynchronized, one(s.Synchronized))
}
