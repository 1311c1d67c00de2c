package health

import (
	"errors"
	"testing"
	"time"

	"innkeeper/transport/dispatch/target"
)

func TestBlameNeedsEvidenceThatTheTargetWorks(t *testing.T) {
	cause := errors.New("failed")
	for name, c := range map[string]struct {
		err  error
		want [5]Blame // for two failures in a row, and for three more that each follow another request's success
	}{
		"rejection":  {target.Rejection(target.Refused, "400", nil, cause), [5]Blame{Suspected, Suspected, Confirmed, Confirmed, Confirmed}},
		"timeout":    {target.Failed(target.Timeout, cause), [5]Blame{Possible, Possible, Possible, Possible, Suspected}},
		"no connect": {target.Failed(target.Connect, cause), [5]Blame{}},
		"pause":      {&target.Error{Class: target.Refused, RetryAfter: time.Second, Err: cause}, [5]Blame{}},
	} {
		state := NewTarget(100, time.Second, time.Minute)
		var s Suspect
		var got [5]Blame
		for i := range got {
			if i >= 2 {
				state.Accepted(time.Time{}, Request{})
			}
			got[i] = state.Blame(&s, c.err)
		}
		if got != c.want || state.Widespread() {
			t.Errorf("%s: got %v, want %v from a single suspect", name, got, c.want)
		}
	}
}

// A target whose responses are always slow shows no sign that larger batches fit, but must get them in the end.
func TestBatchesGrowAfterATimeout(t *testing.T) {
	for took, most := range map[time.Duration]int{10 * time.Millisecond: 7, 2 * time.Second: 1024} {
		state := NewTarget(100, 3*time.Second, time.Minute)
		state.Failed(time.Time{}, &Backoff{}, Request{Events: 2, Divisible: true}, target.Failed(target.Timeout, errors.New("no response")), 0)
		requests := 0
		for ; state.Events.Current < 100 && requests <= most; requests++ {
			state.Accepted(time.Time{}, Request{Events: state.Events.Current, Full: true, Took: took})
		}
		if requests != most {
			t.Errorf("with responses after %v, the limit recovered after %d requests, want %d", took, requests, most)
		}
	}
}
