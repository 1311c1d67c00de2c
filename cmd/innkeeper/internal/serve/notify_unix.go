//go:build unix

package serve

import (
	"time"

	"golang.org/x/sys/unix"
)

// monotonicClock reads the clock that systemd uses.
func monotonicClock() time.Duration {
	var now unix.Timespec
	unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
	return time.Duration(now.Nano())
}
