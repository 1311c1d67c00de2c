package stored

import (
	"testing"
	"time"

	"innkeeper/channel"
)

func TestLowerLimitsWaitForTheDelay(t *testing.T) {
	type limits = channel.Persist
	long, short, few := limits{Age: time.Hour}, limits{Age: time.Minute}, limits{Count: 5}
	var r retention
	for _, step := range []struct {
		nowMs     int64
		set, kept limits
	}{
		{0, short, short}, {1, long, long}, // higher limits apply immediately
		{2, short, long}, {11, short, long}, {11, long, long}, // a revert
		{20, short, long}, {30, short, short},
		{40, few, limits{Age: unlimitedAge}}, {41, short, limits{Age: unlimitedAge}}, {51, short, short}, // another kind of limit
		{60, long, long}, {61, limits{}, long}, {62, short, long}, // removed, and added again
		{63, limits{}, long}, {73, limits{}, short}, {83, limits{}, limits{}},
		{100, long, long}, {101, limits{}, long}, {200, limits{}, long}, {201, short, long}, {211, short, short}, // from 100 on, it has messages
	} {
		r = r.next(step.set, step.nowMs, 10*time.Millisecond, step.nowMs >= 100)
		if r.Kept != step.kept {
			t.Fatalf("%+v: got %+v", step, r)
		}
	}
}
