package stall

import (
	"testing"
	"time"
)

// stalls feeds n stalls to a detector, each after a run, and returns the end of the last one.
func stalls(d *flapDetector, from time.Duration, n int, s Stall, run time.Duration) time.Duration {
	for range n {
		from += run + s.Lost
		d.observe(ended{s, from})
	}
	return from
}

func TestOnlyRepeatedStallsAreUnstable(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		name  string
		n     int
		stall Stall
		run   time.Duration
		want  Stability
	}{
		{"one long stall", 1, Stall{time.Minute, Stopped}, 0, Stable},
		{"two stalls", 2, Stall{2000 * ms, Stopped}, 500 * ms, Suspect},
		{"three stalls", 3, Stall{2000 * ms, Throttled}, 500 * ms, Unstable},
		{"shorter stalls", 6, Stall{500 * ms, Crowded}, 500 * ms, Unstable},
		{"little time lost", 100, Stall{500 * ms, Crowded}, 8000 * ms, Suspect},
		{"jitter", 100, Stall{200 * ms, Crowded}, 200 * ms, Stable},
		{"rare stalls", 100, Stall{2000 * ms, Stopped}, time.Minute, Stable},
		{"its own load", 100, Stall{2000 * ms, Busy}, 500 * ms, Stable},
	} {
		var d flapDetector
		end := stalls(&d, 0, tc.n, tc.stall, tc.run)
		if got := d.stability(end); got != tc.want {
			t.Errorf("%s: stability %d, want %d", tc.name, got, tc.want)
		}
		if got := d.stability(end + window + ms); got != Stable {
			t.Errorf("%s: stability %d after the stalls have ended", tc.name, got)
		}
	}
}

func TestHoldDownGrowsWithEachRelapse(t *testing.T) {
	var d flapDetector
	var now time.Duration
	s := Stall{2 * time.Second, Stopped}
	for i, tc := range []struct{ calm, want time.Duration }{
		{0, holdDownMin}, {0, 2 * holdDownMin}, {time.Minute, 4 * holdDownMin}, {0, holdDownMax}, {0, holdDownMax}, {relapseWithin, holdDownMin},
	} {
		now = stalls(&d, now+tc.calm, 3, s, time.Second)
		now = stalls(&d, now, 1, s, tc.want-time.Second) // one stall restarts the hold-down time
		if now += tc.want; d.stability(now-1) != Unstable || d.stability(now) != Stable {
			t.Errorf("episode %d: the hold-down time is not %v", i, tc.want)
		}
	}
}
