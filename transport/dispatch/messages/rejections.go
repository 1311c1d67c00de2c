package messages

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch/internal/health"
)

// This file has the part of the queue that handles failures. If the target is the cause, the whole queue waits. If one channel is, only that
// channel does. The channels of a failed request are suspects, and are sent alone until they are accepted.

// suspect is a channel whose last request has failed.
type suspect struct {
	health.Suspect
	reported bool // it has been logged as the cause
}

// failed schedules the next attempt after the last request of a batch has failed. See done for its results.
func (q *queue) failed(now time.Time, b *batch, err error, jitter float64) (blamed string, first bool) {
	var name string
	var s *suspect
	var blame health.Blame
	channels := 0
	for _, t := range b.tasks {
		if t.rejected {
			name, s = t.channel, q.suspects[t.channel]
			if s == nil {
				s = &suspect{}
				q.suspects[name] = s
			}
			blame = q.target.Blame(&s.Suspect, err)
			channels++
		}
	}
	if channels != 1 || s.Failures == 1 || blame == health.Unrelated || q.target.Widespread() {
		q.target.Failed(now, &q.backoff, b.failed, err, jitter)
		return "", false
	}
	own := health.Backoff{Failures: s.Failures - 1}
	q.target.Failed(now, &own, b.failed, err, 1) // without jitter, most delays are appended to their list
	q.delay(forRejection, name, own.Until)
	if blame != health.Confirmed {
		return "", false
	}
	first, s.reported = !s.reported, true
	return name, first
}

// preferUnsuspected moves the first channel that has not failed to the front. A failing target gets one request per backoff, and such a
// channel is the most likely to be accepted. Every second attempt keeps the order, so that new channels that fail cannot starve the others.
func (q *queue) preferUnsuspected() {
	i := slices.IndexFunc(q.ready, func(name string) bool { return q.isReady(name) && q.suspects[name] == nil })
	q.jumped = i > 0 && !q.jumped
	if q.jumped {
		name := q.ready[i]
		copy(q.ready[1:i+1], q.ready[:i])
		q.ready[0] = name
	}
}

// resetBackoff forgets all failures, and ends the pause that the target asked for.
func (q *queue) resetBackoff(now time.Time) {
	q.backoff, q.target.Pause = health.Backoff{}, health.Pause{}
	clear(q.suspects)
	for _, e := range q.entries {
		e.oversized, e.split, e.omitGap = oversized{}, "", false
	}
	for _, d := range q.delays[forRejection] {
		if e := q.entries[d.channel]; e != nil && e.phase == delayed && e.notBefore.Equal(d.until) {
			q.release(d.channel, e)
		}
	}
	q.delays[forRejection] = nil
}
