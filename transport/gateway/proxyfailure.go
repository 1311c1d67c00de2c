package gateway

import (
	"slices"
	"time"
)

// This file has the rule that recognizes the failure of a proxy (decision 0130). It reads no clock and takes no lock. Times are Unix
// milliseconds.

const (
	// proxyWindow is the time within which most connections of a proxy must end. It is longer than pollLinger, by which long-polling
	// connections end later than others, and shorter than the default vacate delay.
	proxyWindow = 3 * time.Second
	// proxyMinEndings is the smallest number of abrupt endings that is attributed to a proxy.
	proxyMinEndings = 3
	// cohortSpacing is the shortest time between the starts of two cohorts, which bounds their number.
	cohortSpacing = 100 * time.Millisecond
)

// proxyFailure is the time at which most connections of a proxy had ended. The zero value covers no ending.
type proxyFailure struct{ atMs int64 }

// covers reports whether the failure explains the abrupt ending of a connection. That may have come before the majority was known.
func (f proxyFailure) covers(openedMs, endedMs int64) bool {
	distance := max(endedMs-f.atMs, f.atMs-endedMs)
	return f.atMs != 0 && openedMs <= f.atMs && distance <= proxyWindow.Milliseconds()
}

// cohort counts the connections that were open at one time. Later ones are left out, so clients that reconnect immediately do not
// hide a failure, and one client that keeps reconnecting does not look like many.
type cohort struct {
	startMs int64
	size    int
	abrupt  int // how many of them have ended abruptly
}

func (c cohort) failed() bool { return c.abrupt >= proxyMinEndings && 2*c.abrupt > c.size }

// proxyTally follows the connections of one proxy to this node, across all apps and dialects.
type proxyTally struct {
	open    int
	cohorts []cohort // oldest first; each starts with an abrupt ending
	failure proxyFailure
}

func (t *proxyTally) opened() { t.open++ }

// tooSmall reports whether the open connections are too few to reveal a failure.
func (t *proxyTally) tooSmall() bool { return t.open < proxyMinEndings }

// ended counts the end of a connection, and reports whether it reveals a failure.
func (t *proxyTally) ended(openedMs, nowMs int64, abrupt bool) (failed bool) {
	size := t.open
	t.open--
	if !abrupt {
		return false
	}
	t.cohorts = slices.DeleteFunc(t.cohorts, func(c cohort) bool {
		clockWentBack := nowMs < c.startMs
		return clockWentBack || nowMs-c.startMs > proxyWindow.Milliseconds()
	})
	if n := len(t.cohorts); n == 0 || nowMs-t.cohorts[n-1].startMs >= cohortSpacing.Milliseconds() {
		t.cohorts = append(t.cohorts, cohort{startMs: nowMs, size: size})
	}
	for i := range t.cohorts {
		if c := &t.cohorts[i]; openedMs <= c.startMs {
			c.abrupt++
		}
	}
	if !slices.ContainsFunc(t.cohorts, cohort.failed) {
		return false
	}
	t.cohorts, t.failure = nil, proxyFailure{nowMs}
	return true
}
