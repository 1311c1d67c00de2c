package host

import (
	"testing"
	"time"
)

// TestOneOutageCountsOnce: what became occupied after it is not kept for its grace, though the log tells of it again.
func TestOneOutageCountsOnce(t *testing.T) {
	o, end := &knownOutage{}, time.Now()
	for i, step := range []struct {
		after time.Duration
		want  uint16
	}{{0, 1}, {5 * time.Second, 1}, {7 * time.Second, 2}, {time.Hour, 3}} {
		end = end.Add(step.after)
		if o = o.lasts(end, time.Duration(i)); o.Number != step.want || o.until != end || o.Grace != time.Duration(i) {
			t.Errorf("after %v it is %+v, want number %d", step.after, o, step.want)
		}
	}
}
