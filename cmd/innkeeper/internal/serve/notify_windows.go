package serve

import (
	"time"

	"golang.org/x/sys/windows"
)

// monotonicClock returns the time since the system started.
func monotonicClock() time.Duration { return windows.DurationSinceBoot() }
