package backoff

import (
	"math"
	"testing"
	"time"
)

func TestDelaysDoubleUpToTheLimit(t *testing.T) {
	const first, limit = 100 * time.Millisecond, time.Second
	var delay time.Duration
	for i, ms := range []time.Duration{100, 200, 400, 800, 1000, 1000} {
		delay = Next(delay, first, limit)
		if after, want := After(i+1, first, limit), ms*time.Millisecond; delay != want || after != want {
			t.Errorf("failure %d: Next gives %v and After %v, want %v", i+1, delay, after, want)
		}
	}
	if After(math.MaxInt, first, limit) != limit || Next(math.MaxInt64, first, limit) != limit {
		t.Error("a large argument overflows")
	}
	if low, high := Jitter(limit, 0), Jitter(limit, 0.999); low != limit/2 || high >= limit || high < limit*9/10 {
		t.Errorf("jitter ranges from %v to %v, want the upper half of %v", low, high, limit)
	}
}
