package resources

import (
	"testing"
	"time"
)

func TestMemoryIsReleasedOnceAfterABurst(t *testing.T) {
	const live = 100 << 20
	var r idleRelease
	now, u := time.Unix(1000, 0), usage{live: live}
	releases := func(windows int, bytesEach int64) (n int) {
		for range windows {
			now, u.allocated = now.Add(quietWindow), u.allocated+bytesEach
			if r.due(now, u) {
				r.done(now, now.Add(quietWindow))
				n++
			}
		}
		return n
	}
	for _, step := range []struct {
		name      string
		windows   int
		bytesEach int64
		want      int
	}{
		{"light traffic", 1000, quietBytes, 0},
		{"a burst that is small for this heap", 1, live / 10, 0},
		{"quiet after it", 10, 0, 0},
		{"the same again, as periodic work would", 2, live / 10, 0},
		{"quiet after it", 2, 0, 0},
		{"a large burst", 10, live, 0},
		{"quiet after it", 2, 0, 1},
		{"another burst", 1, live, 0},
		{"quiet, too soon after the last release", releaseSpacing / 2, 0, 0},
		{"still quiet", 1000, 0, 1},
	} {
		if got := releases(step.windows, step.bytesEach); got != step.want {
			t.Fatalf("%s: %d releases, want %d", step.name, got, step.want)
		}
	}
}
