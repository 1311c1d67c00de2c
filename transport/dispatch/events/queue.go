package events

import (
	"math"
	"slices"
	"time"

	"innkeeper/cluster/ring"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/internal/runner"
)

// limits bound what one rule does simultaneously.
type limits struct {
	lanes       int           // requests in flight
	batch       int           // events in a request
	window      int           // events that were read, but that the cursor has not passed
	timeout     time.Duration // of a request
	linger      time.Duration // how long a lane waits for a batch to fill
	commitEvery time.Duration // least time between two commits of the cursor,
	commitAfter uint64        // unless this many events are finished
	reach       uint64        // how far a sent event may be ahead of the committed cursor
}

// lane is a sequence of events with at most one request in flight. All events of a channel are in one lane.
type lane struct {
	seqs     []uint64       // the events stay in the log
	inFlight int            // leading events
	sentAt   time.Time      // of the request in flight
	retry    int            // events of the request that failed, which is repeated unchanged; 0 cuts a new batch
	backoff  health.Backoff // without failures, Until is the end of the linger
	takeover time.Time      // no request before, however many events wait

	// See isolate.go.
	suspect   health.Suspect
	bisecting int  // leading events, one of which the target rejects
	streak    int  // channels parked since the lane's last accepted request
	probing   bool // the next request is a probe, whose channel is chosen when it begins
	sampling  bool // single events are sent because others were rejected, so an accepted one does not clear the suspect
	reordered bool // the first event may not be the oldest
}

// takeover delays the events that a predecessor may have had in flight. See health.TakeoverDelay.
type takeover struct {
	last  uint64 // no later event was in flight
	until time.Time
}

// queue is the undelivered work of one rule: which events were read, which lane they wait in, which are in flight, when to retry, and how
// far the cursor may go. It is pure. The driver passes in the time and the results, and performs the requests and commits that it returns.
type queue struct {
	limits    limits
	lookup    func(seqs []uint64) ([]dispatch.Event, bool)
	lost      bool // the log no longer has a queued event, so the queue must be replaced
	throttled bool // at most one request may be in flight
	target    health.Target
	takeover  takeover

	prefix   prefix
	lanes    []lane
	lastLane int // of the last request
	parking  parking
	gap      gap

	// erratic means that the target seems to fail at random: it has accepted a request that it had rejected, and still rejects others.
	erratic bool

	oldestSeq uint64 // a cache of oldestMs
	oldestAt  int64

	committed     uint64 // the cursor in the log
	finished      uint64 // events since the last commit
	delivered     bool   // something was sent since the last commit
	committing    bool   // a commit is in flight
	commitBackoff health.Backoff
}

// newQueue starts after the committed cursor.
func newQueue(l limits, cursor uint64, lookup func(seqs []uint64) ([]dispatch.Event, bool)) *queue {
	return &queue{
		limits: l, lookup: lookup, prefix: prefix{read: cursor}, lanes: make([]lane, l.lanes), committed: cursor,
		target: health.NewTarget(l.batch, l.timeout, health.MaxEventPause),
	}
}

// decode returns queued events. If it fails, the queue is lost.
func (q *queue) decode(seqs []uint64) ([]dispatch.Event, bool) {
	events, ok := q.lookup(seqs)
	q.lost = q.lost || !ok
	return events, ok
}

// laneOf returns the lane of a channel.
func laneOf(app, channel string, lanes int) int {
	return int(ring.Hash(app, channel) % uint64(lanes))
}

// position is the seq after which to read.
func (q *queue) position() uint64 { return q.prefix.read }

// room is how many events may be read now. Nothing is read until the target has accepted the marker of a gap.
func (q *queue) room() int {
	if q.position() >= q.reach() || q.gap.marker != nil {
		return 0
	}
	return q.limits.window - q.prefix.held()
}

// reach is the highest seq that may be sent now.
func (q *queue) reach() uint64 { return q.committed + q.limits.reach }

// take queues an event. Events arrive in the order of their seq.
func (q *queue) take(now time.Time, e dispatch.Event) {
	q.prefix.add(e.Seq)
	if q.divert(&e) {
		return
	}
	l := &q.lanes[laneOf(e.App, e.Channel, len(q.lanes))]
	if len(l.seqs) == 0 {
		l.backoff.Until = now.Add(q.limits.linger)
	}
	if e.Seq <= q.takeover.last {
		l.takeover = q.takeover.until
	}
	l.seqs = append(l.seqs, e.Seq)
	if l.probing {
		q.target.Prober.NoteEvent(e.Channel)
		q.probeEarly(l, e.Channel)
	}
}

// drop records that nothing else up to seq needs to be sent.
func (q *queue) drop(seq uint64) {
	if seq > q.prefix.read {
		q.prefix.skip(seq)
		q.finished++
	}
}

// next returns a batch that is due, and its lane. It is in flight until sent, failed or aborted is called.
func (q *queue) next(now time.Time) (lane int, batch []dispatch.Event, ok bool) {
	pause, limit := &q.target.Pause, q.target.Events.Current
	if pause.Open && !pause.Allows(now, q.inFlight()) || q.lanesBlocked() {
		return 0, nil, false
	}
	for n := range q.lanes {
		i := n
		if pause.Open || q.throttled { // a lane that always fails must not be the only one that tries
			i = (q.lastLane + 1 + n) % len(q.lanes)
		}
		l := &q.lanes[i]
		full := l.backoff.Failures == 0 && len(l.seqs) >= limit
		if l.inFlight > 0 || len(l.seqs) == 0 || now.Before(l.takeover) || !full && now.Before(l.backoff.Until) {
			continue
		}
		if l.probing {
			q.beginProbe(l)
		}
		size := l.retry
		if size == 0 {
			size = min(len(l.seqs), limit)
			if l.bisecting > 0 {
				size = min(size, (l.bisecting+1)/2)
			}
		}
		if batch, ok = q.decode(l.seqs[:size]); ok {
			l.inFlight, l.sentAt, q.lastLane = size, now, i
		}
		return i, batch, ok
	}
	return 0, nil, false
}

// saturated reports whether the rule has as many requests in flight as it may. A retry of a parked channel counts as one.
func (q *queue) saturated() bool { return q.inFlight() >= len(q.lanes) }

// lanesBlocked reports whether parked channels, or the app's bound on requests, keep all lanes from sending.
func (q *queue) lanesBlocked() bool {
	return len(q.parking.channels) > 0 && (q.ordered() || q.saturated()) || q.throttled && q.inFlight() > 0
}

// request describes a request with some events that has just ended.
func (q *queue) request(events int, took time.Duration) health.Request {
	return health.Request{Events: events, Divisible: events > 1, Full: events >= q.target.Events.Current, Took: took}
}

// sent records that a lane's request was accepted.
func (q *queue) sent(now time.Time, lane int) {
	l := &q.lanes[lane]
	n, recovered := l.inFlight, l.backoff.Failures > 0
	if l.retry > 0 && l.suspect.Rejections > 0 {
		q.erratic = true
	}
	for _, seq := range l.seqs[:n] {
		q.prefix.finish(seq)
	}
	q.finished, q.delivered = q.finished+uint64(n), true
	l.seqs, l.bisecting = l.seqs[n:], max(l.bisecting-n, 0)
	if len(l.seqs) == 0 {
		l.seqs, l.reordered = nil, false
	}
	if l.bisecting == 0 && (!l.sampling || len(l.seqs) == 0) {
		l.suspect = health.Suspect{}
	}
	l.inFlight, l.retry, l.streak, l.sampling, l.backoff = 0, 0, 0, false, health.Backoff{Until: now}
	q.accepted(now, q.request(n, now.Sub(l.sentAt)), recovered)
}

// sentPart finishes the events that the target has accepted of a lane's failed request. The others stay in flight until failed is called.
func (q *queue) sentPart(now time.Time, lane int, accepted []bool, err error) {
	l := &q.lanes[lane]
	n := len(accepted)
	for i, ok := range slices.Backward(accepted) {
		if ok {
			q.prefix.finish(l.seqs[i])
		} else {
			n--
			l.seqs[n] = l.seqs[i]
		}
	}
	q.finished, q.delivered = q.finished+uint64(n), true
	l.seqs, l.inFlight, l.bisecting, l.streak, l.backoff = l.seqs[n:], l.inFlight-n, max(l.bisecting-n, 0), 0, health.Backoff{}
	if !health.Rejects(err) {
		l.suspect, l.bisecting = health.Suspect{}, 0
	}
	q.accepted(now, health.Request{Events: n}, false)
}

// accepted records that the target accepted a request. If its previous attempt had failed, the target has probably recovered, and the other
// lanes retry immediately. Otherwise only those do that were waiting to learn whether the target accepts anything.
func (q *queue) accepted(now time.Time, r health.Request, recovered bool) {
	resumed := q.target.Accepted(now, r)
	q.parking.targetAccepted(now)
	q.updateErratic()
	for i := range q.lanes {
		l := &q.lanes[i]
		if (resumed || recovered) && l.backoff.Failures > 0 || l.bisecting > 0 && q.target.AcceptedSince(&l.suspect) == 1 {
			l.backoff.Expedite(now)
		}
	}
}

// failed records that a lane's request was not accepted, or that its outcome is unknown.
func (q *queue) failed(now time.Time, lane int, err error, jitter float64) {
	l := &q.lanes[lane]
	l.inFlight, l.retry = 0, l.inFlight
	if q.target.Failed(now, &l.backoff, q.request(l.retry, 0), err, jitter) {
		l.retry /= 2
		return
	}
	blame := q.target.Blame(&l.suspect, err)
	if blame >= health.Suspected && (l.bisecting > 0 || l.suspect.Rejections >= rejectionsBeforeSplit) {
		q.isolate(now, l, err, blame == health.Confirmed, jitter)
	}
}

// aborted records that a lane's request was not made.
func (q *queue) aborted(now time.Time, lane int, jitter float64) {
	l := &q.lanes[lane]
	l.retry, l.inFlight = l.inFlight, 0
	l.backoff.Fail(now, jitter)
}

// resetBackoff ends every backoff, and the pause that the target asked for.
func (q *queue) resetBackoff(now time.Time) {
	q.target.Pause = health.Pause{}
	q.gap.backoff.Expedite(now)
	for i := range q.lanes {
		q.lanes[i].backoff.Expedite(now)
	}
	for _, c := range q.parking.channels {
		q.parking.expedite(now, c)
	}
}

// commit returns the cursor that is due, which is unchanged if only the parked set has to be saved. It is in flight until commitDone.
func (q *queue) commit(now time.Time) (seq uint64, ok bool) {
	seq = q.prefix.cursor()
	if q.committing || seq <= q.committed && !q.parking.dirty {
		return 0, false
	}
	urgent := q.commitBackoff.Failures == 0 && (q.finished >= q.limits.commitAfter || seq > q.committed && q.position() >= q.reach())
	if !urgent && now.Before(q.commitDue()) {
		return 0, false
	}
	q.committing, q.delivered, q.finished = true, false, 0
	return seq, true
}

// commitDue is the time of the next commit. It is later if the cursor has passed only unselected events, which are cheap to read again.
func (q *queue) commitDue() time.Time {
	if q.delivered || q.parking.dirty || q.commitBackoff.Failures > 0 {
		return q.commitBackoff.Until
	}
	return q.commitBackoff.Until.Add(9 * q.limits.commitEvery)
}

// commitDone records the result of the commit of seq.
func (q *queue) commitDone(now time.Time, seq uint64, err error, jitter float64) {
	q.committing = false
	if err != nil {
		q.commitBackoff.Fail(now, jitter)
		return
	}
	q.committed, q.commitBackoff = seq, health.Backoff{Until: now.Add(q.limits.commitEvery)}
}

// deadline returns when a request or a commit becomes due, or zero if none is scheduled.
func (q *queue) deadline() (at time.Time) {
	if c, due := q.parking.due(); c != nil && !q.saturated() {
		at = due
	}
	if q.gap.waiting() {
		at = health.Sooner(at, q.gap.backoff.Until)
	}
	blocked := q.lanesBlocked()
	for i := range q.lanes {
		if l := &q.lanes[i]; l.inFlight == 0 && len(l.seqs) > 0 && !blocked {
			at = health.Sooner(at, health.Later(l.backoff.Until, l.takeover))
		}
	}
	if !at.IsZero() {
		at = q.target.Pause.Earliest(at, q.inFlight())
	}
	if !q.committing && (q.prefix.cursor() > q.committed || q.parking.dirty) {
		at = health.Sooner(at, q.commitDue())
	}
	return at
}

// idle reports whether a new queue at the committed cursor could replace this one.
func (q *queue) idle() bool {
	return q.prefix.held() == 0 && q.prefix.cursor() == q.committed && q.gap.marker == nil && !q.target.Pause.Open &&
		len(q.parking.channels) == 0 && !q.parking.dirty
}

// failing reports whether the last attempt of some request has failed, and no channel is known to be the cause.
func (q *queue) failing() bool {
	for i := range q.lanes {
		if q.lanes[i].backoff.Failures > 0 {
			return true
		}
	}
	return q.parking.unconfirmed > 0 || q.gap.backoff.Failures > 0
}

// inFlight returns the number of requests, except for that of a gap marker.
func (q *queue) inFlight() (n int) {
	if q.parking.inFlight != nil {
		n++
	}
	for i := range q.lanes {
		if q.lanes[i].inFlight > 0 {
			n++
		}
	}
	return n
}

// progress describes the queue for the rule's status.
func (q *queue) progress() runner.Progress {
	p := runner.Progress{
		Cursor: q.prefix.cursor(), Held: q.prefix.held(), InFlight: q.inFlight(), Failing: q.failing(), Pause: q.target.Pause, OldestMs: q.oldestMs(),
		ParkedEvents: q.parking.size(), ParkedChannels: len(q.parking.channels), ParkedFull: q.parking.exhausted(),
		InBackoff: len(q.parking.channels) > 0 || q.gap.backoff.Failures > 0 && q.gap.waiting(),
	}
	p.Waiting = p.ParkedEvents
	for i := range q.lanes {
		p.Waiting += len(q.lanes[i].seqs)
		p.InBackoff = p.InBackoff || q.lanes[i].backoff.Failures > 0 && q.lanes[i].inFlight == 0
	}
	if q.gap.marker != nil && (p.OldestMs == 0 || q.gap.sinceMs < p.OldestMs) {
		p.OldestMs = q.gap.sinceMs
	}
	return p
}

// oldestMs returns the time of the oldest event that was read and not accepted, or 0.
func (q *queue) oldestMs() int64 {
	first := uint64(math.MaxUint64)
	for i := range q.lanes {
		if l := &q.lanes[i]; l.reordered && len(l.seqs) > 0 {
			first = min(first, slices.Min(l.seqs))
		} else if len(l.seqs) > 0 {
			first = min(first, l.seqs[0])
		}
	}
	for _, c := range q.parking.channels {
		if e := &c.events[0]; e.Seq < first {
			first, q.oldestSeq, q.oldestAt = e.Seq, e.Seq, e.TimeMs
		}
	}
	if first != q.oldestSeq && first != math.MaxUint64 {
		if events, ok := q.decode([]uint64{first}); ok {
			q.oldestSeq, q.oldestAt = first, events[0].TimeMs
		}
	}
	if first != q.oldestSeq {
		return 0
	}
	return q.oldestAt
}
