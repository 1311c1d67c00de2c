package messages

import (
	"slices"
	"time"

	"innkeeper/channel/serial"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/target"
)

// This file has the part of the queue that handles failures. The channels of a failed request are suspects, and are sent alone until they
// are accepted. While the target may be the cause, the whole queue waits, and sends only probes. A suspect that fails again after the target
// has accepted another request is parked: only that channel waits.

// Messages expire, but a gap item and the final counts of a channel do not. Such a leftover is discarded after it has been rejected for
// these times. The second applies while the target accepts nothing, which is more likely an outage.
const (
	parkedExpiry  = time.Hour
	suspectExpiry = 24 * time.Hour
)

const (
	// probeCandidates is how many of the oldest and of the newest channels are considered for a probe.
	probeCandidates = 64
	// After its backoff has reached the maximum, a channel waits parkedSpacing for each parked channel, up to parkedDelayMax.
	parkedSpacing  = 100 * time.Millisecond
	parkedDelayMax = 10 * time.Minute
)

// backlog describes the items of a channel that a job has read and not delivered.
type backlog struct {
	events             int
	firstID, firstType string
}

// suspect is a channel whose last request has failed.
type suspect struct {
	health.Suspect
	since     time.Time // when it was parked, or else first rejected alone; zero before
	parked    bool
	promoted  bool // it has been moved to the front of the retries
	skip      bool
	skipTo    serial.Stamp // the channel's latest publish at the time of the skip
	backlog   backlog
	lastError string
}

func (s *suspect) expired(now time.Time, name string) bool {
	if s.parked {
		return now.Sub(s.since) >= parkedExpiry
	}
	return !s.since.IsZero() && now.Sub(s.since) >= suspectExpiry && name != allChannels // that marker reports the others
}

func (q *queue) clearSuspect(name string) {
	if s := q.suspects[name]; s != nil && s.parked {
		q.parked--
		q.parkedEvents -= s.backlog.events
	}
	delete(q.suspects, name)
}

// listOf returns where a channel waits while it is ready.
func (q *queue) listOf(name string) *[]string {
	if q.suspects[name] != nil {
		return &q.retries
	}
	return &q.ready
}

// failed schedules the next attempt after the last request of a batch has failed. See done for its results.
func (q *queue) failed(now time.Time, b *batch, err error, jitter float64) (blamed string, first bool) {
	var name string
	var s *suspect
	var blame health.Blame
	channels := 0
	for _, t := range b.tasks {
		if t.rejected && q.becomesSuspect(t.channel, err) {
			name, s = t.channel, q.suspects[t.channel]
			if s == nil {
				s = &suspect{}
				q.suspects[name] = s
			}
			if s.parked {
				q.parkedEvents += t.backlog.events - s.backlog.events
			}
			blame, s.backlog, s.lastError = q.target.Blame(&s.Suspect, err), t.backlog, err.Error()
		}
		if t.rejected {
			channels++
		}
	}
	if channels == 1 && blame >= health.Suspected && s.since.IsZero() {
		s.since = now
	}
	if channels != 1 || s == nil || blame != health.Confirmed && (s.Failures == 1 || blame == health.Unrelated && !health.Throttles(err) || q.target.Widespread()) {
		q.backOff(now, b.failed, err, jitter)
		return "", false
	}
	own := health.Backoff{Failures: s.Failures - 1}
	q.target.Failed(now, &own, b.failed, err, 1) // without jitter, most delays are appended to their list
	if own.Until.Sub(now) >= health.RetryMax {
		own.Until = health.Later(own.Until, now.Add(min(time.Duration(q.parked)*parkedSpacing, parkedDelayMax)))
	}
	q.delay(forRejection, name, own.Until)
	if blame != health.Confirmed {
		return "", false
	}
	if s.parked {
		return name, false
	}
	s.parked, s.since = true, now
	q.parked++
	q.parkedEvents += s.backlog.events
	return name, true
}

// becomesSuspect records a channel's part in a failed request. A target that throttles needs fewer requests, not more, so its channels stay in
// batches until they have failed several times in a row.
func (q *queue) becomesSuspect(name string, err error) bool {
	const throttledBatches = 3
	e := q.entries[name]
	e.failures++
	return !target.Classify(err).Throttled || e.failures >= throttledBatches || q.suspects[name] != nil
}

// backOff delays the whole queue. Requests that fail during a backoff were concurrent or were early probes, and do not extend it.
func (q *queue) backOff(now time.Time, r health.Request, err error, jitter float64) {
	next := q.backoff
	shrunk := q.target.Failed(now, &next, r, err, jitter)
	if shrunk || !now.Before(q.backoff.Until) {
		q.backoff = next
	}
}

// noteActivity records a change for the choice of probes. An active suspect is probably innocent, so it is retried before the others.
func (q *queue) noteActivity(now time.Time, name string) {
	s := q.suspects[name]
	if len(q.suspects) == 0 {
		q.recent = nil
		return
	}
	if s != nil && s.parked {
		if e := q.entries[name]; e.phase == delayed && e.notBefore.Sub(now) > health.MaxMessagePause { // the new event could expire meanwhile
			q.delay(forRejection, name, now.Add(health.RetryMax))
		}
		return
	}
	q.target.Prober.NoteEvent(name)
	q.recent = append(slices.DeleteFunc(q.recent, func(other string) bool { return other == name }), name)
	q.recent = q.recent[max(len(q.recent)-probeCandidates, 0):]
	if s != nil && !s.promoted && q.isReady(name) {
		s.promoted = true
		moveToFront(q.retries, name)
	}
}

func moveToFront(list []string, name string) {
	copy(list[1:], list[:slices.Index(list, name)])
	list[0] = name
}

// candidates returns the channels from which a probe is chosen. A failed probe goes to the back of its list, so all of them get a turn.
func (q *queue) candidates() []string {
	names := slices.Concat(q.retries[:min(len(q.retries), probeCandidates)], q.ready[:min(len(q.ready), probeCandidates)], q.recent)
	return slices.DeleteFunc(names, func(name string) bool { return !q.isReady(name) })
}

// probeTime returns when the next probe is due.
func (q *queue) probeTime() time.Time {
	due := q.backoff.Until
	for _, name := range q.candidates() {
		if at, ok := q.target.Prober.Early(name); ok {
			due = health.Sooner(at, due)
		}
	}
	return due
}

// chooseProbe returns the list that has the next probe at its front.
func (q *queue) chooseProbe() *[]string {
	names := q.candidates()
	switch {
	case len(names) > 0:
		name := q.target.Prober.Choose(names)
		moveToFront(*q.listOf(name), name)
		return q.listOf(name)
	case len(q.ready) > 0:
		return &q.ready
	}
	return &q.retries
}

// expedite ends the delay of a rejected channel, and the backoff of the queue.
func (q *queue) expedite(now time.Time, name string) {
	q.backoff.Expedite(now)
	if e := q.entries[name]; e.phase == delayed {
		q.release(name, e)
	}
}

// resetBackoff forgets all failures, and ends the pause that the target asked for. Skips that are not complete remain.
func (q *queue) resetBackoff() {
	q.backoff, q.target.Pause, q.target.Prober = health.Backoff{}, health.Pause{}, health.Prober{}
	for name, s := range q.suspects {
		s.Suspect = health.Suspect{}
		if !s.skip {
			q.clearSuspect(name)
		}
	}
	waiting := slices.Concat(q.retries, q.ready)
	q.retries, q.ready = nil, nil
	for _, name := range waiting {
		list := q.listOf(name)
		*list = append(*list, name)
	}
	for name, e := range q.entries {
		q.updateDue(name, e)
		e.oversized, e.split, e.omitGap = oversized{}, "", false
	}
	for _, d := range q.delays[forRejection] {
		if e := q.entries[d.channel]; e != nil && e.phase == delayed && e.notBefore.Equal(d.until) {
			q.release(d.channel, e)
		}
	}
	q.delays[forRejection] = nil
}
