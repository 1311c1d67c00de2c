package events

import (
	"math"
	"slices"
	"time"

	"innkeeper/cluster/ring"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
)

// limits bound what one rule does at once.
type limits struct {
	lanes       int           // requests in flight at most
	batch       int           // events in a request at most
	window      int           // events held at most, read but not yet passed by the cursor
	linger      time.Duration // how long a lane waits for a batch to fill
	commitEvery time.Duration // least time between two commits of the cursor …
	commitAfter uint64        // … unless this many events are finished
	reach       uint64        // how far what is sent may be ahead of the committed cursor
}

// lane is a queue of events with at most one request in flight. All events of a channel are in one lane.
type lane struct {
	queue    []uint64  // seqs; the events stay in the log
	busy     int       // events at the head of the queue that are in flight; 0 when none are
	tried    int       // events of the request that failed: a batch is sent again as it was; 0 when none did
	failures int       // in a row
	ready    time.Time // not before: linger or backoff
	clear    time.Time // not before, however much waits: see overlap

	// See isolate.go.
	rejections int    // consecutive
	suspects   int    // events at the head of the queue, one of which the target rejects; 0 unless the lane is bisecting
	accepts    uint64 // pump.accepts at the first rejection
	streak     int    // channels parked since the lane's last accepted request
	reordered  bool   // the head of the queue may not be its oldest event
	outliers   int    // failures during whose backoff the target accepted other requests
	seen       uint64 // pump.accepts at the last failure
}

// pump is what there is to know about sending one rule's events: which are read, which lane they wait in, which are in
// flight, when to try again, and how far the cursor may go. It is pure: it is told the time and what happened, and asked
// what to do; the goroutine that owns it does it.
type pump struct {
	limits limits
	lookup func(seqs []uint64) ([]dispatch.Event, bool)
	lost   bool // the log no longer has a queued event, so the pump must be replaced
	serial bool // at most one request may be in flight
	prefix prefix
	lanes  []lane
	batch  policy.BatchLimit // events in a request
	hold   policy.Breaker
	asked  int // lane of the last request
	before overlap

	parking parking
	accepts uint64 // requests that the target has accepted

	oldestSeq uint64 // a cache of oldest
	oldestMs  int64

	committed  uint64    // the cursor in the log
	finished   uint64    // events since the last commit
	delivered  bool      // something was sent since the last commit
	committing bool      // a commit is in flight
	commitAt   time.Time // not before
	commitFail int       // in a row
}

// newPump starts behind the cursor that the log has.
func newPump(l limits, cursor uint64, lookup func(seqs []uint64) ([]dispatch.Event, bool)) *pump {
	return &pump{
		limits: l, lookup: lookup, prefix: prefix{read: cursor}, lanes: make([]lane, l.lanes), batch: policy.NewBatchLimit(l.batch), committed: cursor,
	}
}

// decode returns queued events. If it fails, the pump is lost.
func (p *pump) decode(seqs []uint64) ([]dispatch.Event, bool) {
	events, ok := p.lookup(seqs)
	p.lost = p.lost || !ok
	return events, ok
}

// laneOf says which lane a channel's events go through.
func laneOf(app, channel string, lanes int) int {
	return int(ring.Hash(app, channel) % uint64(lanes))
}

// position is the seq behind which to read on.
func (p *pump) position() uint64 { return p.prefix.read }

// room is how many events may be read now.
func (p *pump) room() int {
	if p.position() >= p.reach() {
		return 0
	}
	return p.limits.window - p.prefix.held()
}

// reach is the highest seq that may be sent now.
func (p *pump) reach() uint64 { return p.committed + p.limits.reach }

// take queues one event to be sent. Events come in order of seq; drop is for those nobody wants.
func (p *pump) take(now time.Time, e dispatch.Event) {
	p.prefix.add(e.Seq)
	if p.divert(&e) {
		return
	}
	l := &p.lanes[laneOf(e.App, e.Channel, len(p.lanes))]
	if len(l.queue) == 0 {
		l.ready = now.Add(p.limits.linger)
	}
	if clear := p.before.wait(e.Seq); clear.After(now) {
		l.clear = clear
	}
	l.queue = append(l.queue, e.Seq)
}

// drop says that everything up to seq has been read and nothing else in it needs to be sent.
func (p *pump) drop(seq uint64) {
	if seq > p.prefix.read {
		p.prefix.skip(seq)
		p.finished++
	}
}

// next returns a batch that is to be sent now, and its lane. The lane is in flight from here until sent or failed.
func (p *pump) next(now time.Time) (lane int, batch []dispatch.Event, ok bool) {
	if p.hold.Open && !p.hold.Allows(now, p.inFlight()) || p.lanesBlocked() {
		return 0, nil, false
	}
	for n := range p.lanes {
		i := n
		if p.hold.Open || p.serial { // a lane that is never accepted must not be the only one that asks
			i = (p.asked + 1 + n) % len(p.lanes)
		}
		l := &p.lanes[i]
		if l.busy > 0 || len(l.queue) == 0 {
			continue
		}
		if now.Before(l.clear) {
			continue
		}
		full := l.failures == 0 && len(l.queue) >= p.batch.Current
		if !full && now.Before(l.ready) {
			continue
		}
		if l.busy = l.tried; l.busy == 0 {
			l.busy = min(len(l.queue), p.batch.Current)
			if l.suspects > 0 {
				l.busy = min(l.busy, (l.suspects+1)/2)
			}
		}
		p.asked = i
		if batch, ok = p.decode(l.queue[:l.busy]); !ok {
			l.busy = 0
		}
		return i, batch, ok
	}
	return 0, nil, false
}

// saturated reports whether the rule has as many requests in flight as it may. A retry of a parked channel counts as one.
func (p *pump) saturated() bool { return p.inFlight() >= len(p.lanes) }

// lanesBlocked reports whether parked channels, or the app's bound on requests, keep all lanes from sending.
func (p *pump) lanesBlocked() bool {
	return len(p.parking.channels) > 0 && (p.ordered() || p.saturated()) || p.serial && p.inFlight() > 0
}

// sent says that the lane's request was accepted. A lane that comes back to life wakes the others that wait for a retry:
// the sink is probably well again. A lane that keeps failing among healthy ones is not woken by those.
func (p *pump) sent(now time.Time, lane int) {
	l := &p.lanes[lane]
	for _, seq := range l.queue[:l.busy] {
		p.prefix.finish(seq)
	}
	p.finished += uint64(l.busy)
	if l.queue = l.queue[l.busy:]; len(l.queue) == 0 {
		l.queue, l.reordered = nil, false
	}
	if l.busy >= p.batch.Current {
		p.batch.Accepted()
	}
	recovered := l.failures > 0
	l.suspects, l.rejections, l.streak = max(l.suspects-l.busy, 0), 0, 0
	if l.suspects == 0 {
		l.outliers = 0
	}
	l.busy, l.tried, l.failures, l.ready = 0, 0, 0, now
	p.accepted(now, recovered)
}

// accepted records that the target accepted a request. recovered is set if the previous attempt had failed.
func (p *pump) accepted(now time.Time, recovered bool) {
	p.accepts++
	p.delivered = true
	p.parking.targetAccepted(now)
	p.wakeProbes(now)
	if p.hold.Accepted(now) || recovered {
		p.wakeLanes(now)
	}
}

// wakeLanes ends the backoff of all lanes.
func (p *pump) wakeLanes(now time.Time) {
	for i := range p.lanes {
		if o := &p.lanes[i]; o.busy == 0 && o.failures > 0 && o.ready.After(now) {
			o.ready = now
		}
	}
}

// failed says that the lane's request was not accepted, or that nobody knows. The same events are sent again later.
func (p *pump) failed(now time.Time, lane int, jitter float64) {
	l := &p.lanes[lane]
	l.busy, l.tried = 0, l.busy
	l.failures++
	l.ready = now.Add(policy.Backoff(l.failures, jitter))
}

// refused is failed, with what the target said. A pause that it asks for is kept by all lanes, and counts instead of the backoff. Batches
// that are too large for it are halved; see ration.
func (p *pump) refused(now time.Time, lane int, err error, jitter float64) {
	p.failed(now, lane, jitter)
	if l := &p.lanes[lane]; policy.TooLarge(err) && l.tried > 1 {
		p.batch.Refused(l.tried)
		l.tried /= 2
	} else if policy.IsRejection(err) || p.failsAlone(l, err) {
		p.isolate(now, l, err, jitter)
	}
	if p.hold.Refused(now, err, policy.MaxEventPause) {
		p.lanes[lane].ready = p.hold.Until
	}
}

// commit returns the cursor that is to be committed now, which is unchanged if only the parked set has to be saved. The commit is in flight from here until settled.
func (p *pump) commit(now time.Time) (seq uint64, ok bool) {
	seq = p.prefix.cursor()
	if p.committing || seq <= p.committed && !p.parking.dirty {
		return 0, false
	}
	urgent := p.commitFail == 0 && (p.finished >= p.limits.commitAfter || seq > p.committed && p.position() >= p.reach())
	if !urgent && now.Before(p.commitDue()) {
		return 0, false
	}
	p.committing, p.delivered, p.finished = true, false, 0
	return seq, true
}

// commitDue is when the next commit may be made. Where only events that nobody wants were passed there is no hurry: all
// that is saved is reading them again.
func (p *pump) commitDue() time.Time {
	if p.delivered || p.parking.dirty || p.commitFail > 0 {
		return p.commitAt
	}
	return p.commitAt.Add(9 * p.limits.commitEvery)
}

// settled says how the commit of seq ended.
func (p *pump) settled(now time.Time, seq uint64, err error, jitter float64) {
	p.committing = false
	if err != nil {
		p.commitFail++
		p.commitAt = now.Add(policy.Backoff(p.commitFail, jitter))
		return
	}
	p.commitFail = 0
	p.committed = seq
	p.commitAt = now.Add(p.limits.commitEvery)
}

// wake is when next or commit may have something to do without anything else happening; the zero time if never.
func (p *pump) wake() time.Time {
	var at time.Time
	earlier := func(t time.Time) {
		if at.IsZero() || t.Before(at) {
			at = t
		}
	}
	flying, blocked := p.inFlight(), p.lanesBlocked()
	if c, due := p.parking.due(); c != nil && !p.saturated() {
		if due = p.hold.Earliest(due, flying); !due.IsZero() {
			earlier(due)
		}
	}
	for i := range p.lanes {
		if l := &p.lanes[i]; l.busy == 0 && len(l.queue) > 0 && !blocked {
			at := l.ready
			if l.clear.After(at) {
				at = l.clear
			}
			if at = p.hold.Earliest(at, flying); !at.IsZero() {
				earlier(at)
			}
		}
	}
	if !p.committing && (p.prefix.cursor() > p.committed || p.parking.dirty) {
		earlier(p.commitDue())
	}
	return at
}

// waiting says whether a lane or a parked channel waits for a retry.
func (p *pump) waiting() bool {
	for i := range p.lanes {
		if l := &p.lanes[i]; l.failures > 0 && l.busy == 0 {
			return true
		}
	}
	return len(p.parking.channels) > 0
}

// failing says whether a lane's last request was not accepted, also while it is made again.
func (p *pump) failing() bool {
	for i := range p.lanes {
		if p.lanes[i].failures > 0 {
			return true
		}
	}
	return p.parking.unconfirmed > 0
}

// oldest is when the oldest event that is read and not accepted was decided, Unix milliseconds; ok is false if there is
// none.
func (p *pump) oldest() (timeMs int64, ok bool) {
	first := uint64(math.MaxUint64)
	for i := range p.lanes {
		if l := &p.lanes[i]; l.reordered && len(l.queue) > 0 {
			first = min(first, slices.Min(l.queue))
		} else if len(l.queue) > 0 {
			first = min(first, l.queue[0])
		}
	}
	for _, c := range p.parking.channels {
		if e := &c.events[0]; e.Seq < first {
			first, p.oldestSeq, p.oldestMs = e.Seq, e.Seq, e.TimeMs
		}
	}
	if first != p.oldestSeq && first != math.MaxUint64 {
		if events, ok := p.decode([]uint64{first}); ok {
			p.oldestSeq, p.oldestMs = first, events[0].TimeMs
		}
	}
	return p.oldestMs, first == p.oldestSeq
}

// inFlight is how many requests are.
func (p *pump) inFlight() (n int) {
	if p.parking.flying != nil {
		n++
	}
	for i := range p.lanes {
		if p.lanes[i].busy > 0 {
			n++
		}
	}
	return n
}
