package events

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
	"innkeeper/transport/dispatch/internal/schedule"
)

// Bounds of one rule's parked set.
const (
	parkedChannelsMax = 1000
	parkedEventsMax   = 10_000    // that are stored
	parkedBytesMax    = 240 << 10 // of the stored row; the partition log allows 256 KiB
	// unconfirmedMax limits how many channels are listed while the target accepts nothing, because then the target is the likely cause.
	unconfirmedMax = 16
)

// parkedChannel is the entry of a channel in the parked set.
type parkedChannel struct {
	name    string
	sinceMs int64
	events  []dispatch.Event // its leading events, which belong to the stored row. The others keep the cursor from advancing
	skipped int              // leading events, stored or not, to replace with a gap marker

	silent         bool // that marker is not sent
	markerRejected bool
	lastError      string
}

// parking is the dead-letter queue of one rule: the channels that an operator can list and skip. They are scheduled like all others.
//
// Stored events count as finished, so the cursor passes them. That is safe because every commit writes the row before it moves the cursor.
type parking struct {
	channels []*channel // in the order of parking

	durable bool // the dispatcher has a store for parked events
	events  int  // stored
	bytes   int  // upper bound of the row's size
	dirty   bool // the row is out of date
	full    bool // a channel has events that do not fit
}

// exhausted reports whether further rejected events block other channels.
func (k *parking) exhausted() bool { return k.full || len(k.channels) >= parkedChannelsMax }

// listedEvents returns how many events of a channel in the parked set count as parked. In a total order, the others only wait for it.
func (c *channel) listedEvents() int {
	if c.Name == totalOrder {
		return 1
	}
	return c.size()
}

// first returns the next event of a channel. It is the zero value if the queue is lost.
func (q *queue) first(c *channel) dispatch.Event {
	if stored := c.stored(); len(stored) > 0 {
		return stored[0]
	}
	if events, ok := q.decode(c.seqs[:1]); ok {
		return events[0]
	}
	return dispatch.Event{}
}

// park adds a channel to the parked set if there is room, and reports whether it is in the set.
func (q *queue) park(now time.Time, c *channel) bool {
	if c.parked == nil && len(q.parking.channels) < parkedChannelsMax {
		c.parked = &parkedChannel{name: q.first(c).Channel, sinceMs: now.UnixMilli()}
		q.parking.channels = append(q.parking.channels, c)
	}
	return c.parked != nil
}

// failedAlone updates the parked set after a failure that concerns only one channel.
func (q *queue) failedAlone(now time.Time, c *channel, r *request, err error) {
	rejected := health.Rejects(err)
	eventRejected := rejected && len(r.events) <= 1 && c.SendsOne()
	switch {
	case c.Parked():
		q.store(now, c)
	case eventRejected && len(q.parking.channels) < unconfirmedMax:
		q.park(now, c) // nothing shows that the target works, but an operator may want to skip the event
	}
	if p := c.parked; p != nil {
		p.lastError = err.Error()
		refused := rejected || c.Parked() && health.MayReject(err)
		p.markerRejected = p.markerRejected || refused && r.skip != nil
	}
}

// store parks a channel, and adds as many of its events to the row as fit. It reports whether it has added any.
func (q *queue) store(now time.Time, c *channel) (added bool) {
	k := &q.parking
	if c.Name == totalOrder || !q.park(now, c) || !k.durable {
		return false
	}
	for p := c.parked; len(c.seqs) > 0; c.seqs = c.seqs[1:] {
		decoded, ok := q.decode(c.seqs[:1])
		if !ok {
			break
		}
		p.events = append(p.events, decoded[0])
		last := len(p.events) - 1
		size := p.eventSize(last)
		if k.events >= parkedEventsMax || k.bytes+size > parkedBytesMax {
			p.events, k.full = p.events[:last], true
			break
		}
		q.prefix.finish(c.seqs[0])
		k.events, k.bytes, k.dirty, added = k.events+1, k.bytes+size, true, true
	}
	return added
}

// makeRoom stores the channels that hold back the cursor once the window is half full, even if they still fail together with others, or
// their request is stuck. Otherwise a busy rule would stop reading before it has found the bad ones. The target must have accepted another request meanwhile, so
// that an outage does not fill the row.
func (q *queue) makeRoom(now time.Time) {
	for q.parking.durable && q.room() < q.limits.window/2 {
		e := q.firstOpen()
		if e == nil {
			return
		}
		c := q.channels[q.keyOf(e)]
		// Among hundreds of failing channels, a second attempt can take long. The later accepted events already show that the target works.
		leftBehind := c.Failures() > 0 && q.waiting < q.prefix.held()/2
		blocks := c.Overtaken() || c.Stuck() || leftBehind
		if !blocks || !q.store(now, c) {
			return
		}
	}
}

// unpark updates the parked set after the first n events of a channel were delivered or skipped.
func (q *queue) unpark(now time.Time, c *channel, n int) {
	k, p := &q.parking, c.parked
	stored := min(n, len(p.events))
	k.bytes -= p.storedSize()
	p.events, p.skipped, p.silent, p.markerRejected = p.events[stored:], max(p.skipped-n, 0), false, false
	k.events, k.bytes, k.dirty = k.events-stored, k.bytes+p.storedSize(), k.dirty || stored > 0
	if len(p.events) == 0 && p.skipped == 0 {
		c.parked = nil
		k.channels = slices.DeleteFunc(k.channels, func(other *channel) bool { return other == c })
	}
	if k.full {
		k.full = false
		for _, other := range k.channels {
			if other != c && other.Parked() {
				q.store(now, other)
			}
		}
	}
}

// restoreParked adds the channels of the stored row. It drops events that the rule no longer selects, with the events that end them,
// and those after the cursor, which are read from the log again.
func (q *queue) restoreParked(now time.Time, row []*parkedChannel, wanted func(*dispatch.Event) bool) {
	k := &q.parking
	for _, p := range row {
		var lastSkipped uint64
		if p.skipped > 0 {
			lastSkipped = p.events[p.skipped-1].Seq
		}
		stored := len(p.events)
		var kept []dispatch.Event
		dropped := map[uint64]bool{}
		for _, e := range p.events {
			if e.Seq > q.committed || !wanted(&e) || dropped[e.Ends] {
				dropped[e.Seq] = true
			} else {
				kept = append(kept, e)
			}
		}
		p.events = kept
		k.dirty = k.dirty || len(p.events) < stored
		if len(p.events) == 0 {
			continue
		}
		p.skipped = 0
		for i := range p.events {
			if p.events[i].Seq <= lastSkipped {
				p.skipped++
			}
		}
		c := &channel{Channel: schedule.Channel{Name: p.name}, parked: p}
		q.channels[p.name], q.waiting = c, q.waiting+len(p.events)
		k.channels, k.events, k.bytes = append(k.channels, c), k.events+len(p.events), k.bytes+p.storedSize()
		if p.events[0].Seq <= q.inherited.last {
			q.doubt(now, p.events[:min(len(p.events), q.limits.batch)]...)
		}
		q.scheduler.Restore(now, &c.Channel)
		q.enqueue(now, c)
	}
}

// skip describes the events that a gap marker replaces.
type skip struct {
	channel  string
	events   int
	from, to uint64
	silent   bool // no marker is sent
}

// skip replaces the parked events of a channel with a gap marker, and returns their number. If the target has rejected the marker of an
// earlier skip, none is sent.
func (q *queue) skip(now time.Time, c *channel) int {
	p := c.parked
	p.skipped, p.silent = c.listedEvents(), p.markerRejected
	q.parking.dirty = q.parking.dirty || len(p.events) > 0
	q.enqueue(now, c)
	q.scheduler.Expedite(now, &c.Channel)
	return p.skipped
}

func (c *channel) beginSkip() *skip {
	p := c.parked
	return &skip{channel: p.name, events: p.skipped, from: c.seqAt(0), to: c.seqAt(p.skipped - 1), silent: p.silent}
}
