package tick

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestChecksShareTheirWakeups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now() // a whole second
		<-time.After(37 * time.Millisecond)
		slow := After(100 * time.Millisecond)
		<-time.After(20 * time.Millisecond)
		if a, b := <-After(50*time.Millisecond), <-slow; a.Sub(start) != 100*time.Millisecond || !a.Equal(b) {
			t.Errorf("the checks ran after %v and %v, want both after 100ms", a.Sub(start), b.Sub(start))
		}
		if next := <-After(50 * time.Millisecond); next.Sub(start) != 150*time.Millisecond {
			t.Errorf("the next check ran after %v, want 150ms", next.Sub(start))
		}
	})
}
