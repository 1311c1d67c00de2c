package cluster

import (
	"math/rand/v2"
	"testing"
	"time"
)

// TestBootClockFollowsTheKernel suspends the machine, preempts the thread and sets the wall clock between any two readings.
func TestBootClockFollowsTheKernel(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		wall, monotonic, boot := 1000*time.Hour, time.Duration(0), time.Hour
		pass := func() {
			d := time.Duration(rng.Int64N(int64(10 * time.Microsecond)))
			switch long := time.Millisecond + time.Duration(rng.Int64N(int64(time.Minute))); rng.IntN(300) {
			case 0:
				wall, boot = wall+long, boot+long
			case 1:
				d = long
			case 2:
				wall -= long
			}
			wall, monotonic, boot = wall+d, monotonic+d, boot+d
		}
		systemCalls := 0
		c := &bootClock{
			clocks: func() (time.Duration, time.Duration) { pass(); return wall, monotonic },
			kernel: func() time.Duration { pass(); systemCalls++; return boot },
		}
		const reads = 10_000
		var previous time.Duration
		for range reads {
			before := boot
			got := c.now()
			if got < before-bootClockTolerance || got > boot || got < previous {
				t.Fatalf("seed %d: read %v after %v, while the kernel's clock went from %v to %v", seed, got, previous, before, boot)
			}
			previous = got
		}
		if systemCalls > reads/20 {
			t.Fatalf("seed %d: %d system calls for %d reads", seed, systemCalls, reads)
		}
	}
}

func TestBootClockNoticesASuspensionThatTheWallClockHides(t *testing.T) {
	var monotonic, suspended time.Duration
	c := &bootClock{
		clocks: func() (time.Duration, time.Duration) { return monotonic, monotonic },
		kernel: func() time.Duration { return monotonic + suspended },
	}
	c.now()
	monotonic, suspended = bootClockRefresh, time.Hour
	if got := c.now(); got != monotonic+suspended {
		t.Errorf("read %v", got)
	}
}

func TestBootClockReadsTheRealClock(t *testing.T) {
	c := newBootClock()
	for range 1000 {
		before := boottime()
		if got, after := c.now(), boottime(); got < before-bootClockTolerance || got > after+bootClockTolerance {
			t.Fatalf("read %v between %v and %v", got, before, after)
		}
	}
}
