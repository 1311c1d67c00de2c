package cluster

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// bootClockTolerance bounds the error of a bootClock.
	bootClockTolerance = 100 * time.Microsecond
	// bootClockRefresh is how long a calibration is used.
	bootClockRefresh = 100 * time.Millisecond
)

// bootClock reads CLOCK_BOOTTIME, usually without a system call, because every message checks the lease.
//
// That clock is the monotonic clock plus the time for which the machine was suspended. Go reads the monotonic and the wall clock in user
// space, and a suspension also moves those two apart. So the kernel is asked only when their distance changes, and at each refresh.
type bootClock struct {
	clocks func() (wall, monotonic time.Duration)
	kernel func() time.Duration

	mu   sync.Mutex // serializes calibrate
	last atomic.Pointer[calibration]
}

// calibration holds the distances of the other clocks from the monotonic clock.
type calibration struct {
	wall, boot time.Duration
	expires    time.Duration // on the monotonic clock
}

func newBootClock() *bootClock {
	start := time.Now()
	return &bootClock{kernel: boottime, clocks: func() (wall, monotonic time.Duration) {
		now := time.Now()
		return time.Duration(now.UnixNano()), now.Sub(start)
	}}
}

// now never decreases.
func (c *bootClock) now() time.Duration {
	wall, monotonic := c.clocks()
	if last := c.last.Load(); last != nil && monotonic < last.expires && (wall-monotonic-last.wall).Abs() < bootClockTolerance {
		return monotonic + last.boot
	}
	return c.calibrate()
}

func (c *bootClock) calibrate() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	wallBefore, before := c.clocks()
	boot := c.kernel()
	wall, monotonic := c.clocks()
	next := &calibration{wall: wall - monotonic, boot: boot - monotonic}
	if last := c.last.Load(); last != nil {
		next.boot = max(next.boot, last.boot) // each measurement is too low by the time between the readings
	}
	// If the thread was preempted or the machine was suspended between the readings, the next call calibrates again.
	if monotonic-before < bootClockTolerance && (wall-wallBefore).Abs() < bootClockTolerance {
		next.expires = monotonic + bootClockRefresh
	}
	c.last.Store(next)
	return monotonic + next.boot
}
