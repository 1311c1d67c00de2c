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
		slow, fast := Every(100*time.Millisecond).Next(), Every(50*time.Millisecond)
		<-time.After(20 * time.Millisecond)
		if a, b := <-fast.Next(), <-slow; a.Sub(start) != 100*time.Millisecond || !a.Equal(b) {
			t.Errorf("the checks ran after %v and %v, want both after 100ms", a.Sub(start), b.Sub(start))
		}
		if next := <-fast.Next(); next.Sub(start) != 150*time.Millisecond {
			t.Errorf("the next check ran after %v, want 150ms", next.Sub(start))
		}
	})
}

func TestSlowCheckSkipsNoPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, ticker := time.Now(), Every(100*time.Millisecond)
		for _, check := range []struct{ atMs, takesMs int }{{100, 101}, {201, 0}, {300, 100}, {400, 350}, {750, 0}, {800, 0}} {
			<-ticker.Next()
			if got, want := time.Since(start), time.Duration(check.atMs)*time.Millisecond; got != want {
				t.Fatalf("a check ran after %v, want %v", got, want)
			}
			<-time.After(time.Duration(check.takesMs) * time.Millisecond)
		}
	})
}
