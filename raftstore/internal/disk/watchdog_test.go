package disk

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdog(t *testing.T) {
	const timeout = 10 * time.Second
	for _, tc := range []struct {
		name    string
		takes   time.Duration
		after   int // steps beyond the timeout at which the report is the last one
		reports int32
	}{
		{"in time", timeout - time.Millisecond, 0, 0},
		{"too long", timeout + time.Millisecond, 0, 1},
		{"much too long", 10 * timeout, 0, 1},
		{"reported until it is done", 10 * timeout, 15, 16},
		{"returned before the last report", timeout + timeout/watchdogSteps + time.Millisecond, 15, 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reports atomic.Int32
				w := watch(timeout, func(passed time.Duration) bool {
					reports.Add(1)
					return passed == timeout+timeout*time.Duration(tc.after)/watchdogSteps
				})
				time.Sleep(tc.takes)
				synctest.Wait()
				w.done()
				time.Sleep(2 * timeout)
				synctest.Wait()
				if n := reports.Load(); n != tc.reports {
					t.Errorf("%d reports, want %d", n, tc.reports)
				}
			})
		})
	}
}

// TestWatchdogOfAStoppedProcess: a timer that fires much too late, since the process was stopped, is one look and no verdict.
func TestWatchdogOfAStoppedProcess(t *testing.T) {
	w := watch(time.Hour, func(time.Duration) bool { t.Error("reported"); return true })
	defer w.done()
	if _, late := w.late(); late {
		t.Error("one late look is taken for the whole time")
	}
}
