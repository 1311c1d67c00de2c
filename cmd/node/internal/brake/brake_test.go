package brake

import (
	"testing"
	"time"
)

// TestBraking steps through a second at a time: clients wait while the lease is in danger for want of CPU, but neither when it
// is for another reason, nor for ever.
func TestBraking(t *testing.T) {
	var rule policy
	now := time.Now()
	for i, step := range []struct {
		after            time.Duration
		overdue, starved bool
		want             bool
	}{
		{0, false, false, false},
		{0, false, true, false}, // short of CPU, but not in danger
		{0, true, false, false}, // the leader is gone, or this node cut off
		{0, true, true, true},
		{checkStarved, true, false, true}, // the brake helps: it stays on until the lease is renewed
		{checkStarved, false, false, false},
		{checkStarved, true, true, false}, // clients are served for a while
		{minService, true, true, true},
		{maxPause - 1, true, true, true},
		{1, true, true, false}, // there may be no majority
		{minService, true, true, true},
		{0, false, true, false},
	} {
		now = now.Add(step.after)
		if got := rule.next(now, step.overdue, step.starved); got != step.want {
			t.Errorf("step %d: %v", i, got)
		}
	}
}
