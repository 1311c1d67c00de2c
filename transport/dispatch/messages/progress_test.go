package messages

import (
	"time"

	"pgregory.net/rapid"
)

// checkProgress compares the running figures of a queue with a scan of its channels.
func checkProgress(t *rapid.T, q *queue, now time.Time) {
	got := q.progress(now)
	want := got
	want.Waiting, want.ParkedEvents, want.Lag = 0, 0, 0
	for _, e := range q.entries {
		s := e.rejection
		if s != nil && s.parked {
			want.ParkedEvents += s.backlog.events
		}
		if e.since.IsZero() {
			continue
		}
		want.Waiting++
		if q.limits.debounce == 0 || e.phase != delayed || e.Failures() > 0 {
			want.Lag = max(want.Lag, now.Sub(e.since))
		}
	}
	if got != want {
		t.Fatalf("the progress is %+v, want %+v", got, want)
	}
}
