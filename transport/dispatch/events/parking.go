package events

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
)

// Bounds of one rule's parked set.
const (
	parkedChannelsMax = 1000
	parkedEventsMax   = 10_000    // that are stored
	parkedBytesMax    = 240 << 10 // of the stored row; the partition log allows 256 KiB
	// unconfirmedMax limits how many channels are parked while the target accepts nothing, because then the target is the likely cause.
	unconfirmedMax = 16
)

// parkedInterval is the least time between a rejected retry and the retry of any parked channel.
const parkedInterval = 100 * time.Millisecond

// parkedChannel is a channel whose events the target rejects.
type parkedChannel struct {
	name    string
	sinceMs int64
	events  []dispatch.Event // in order; never empty
	stored  int              // leading events that belong to the stored row. The others keep the cursor from advancing
	skipped int              // leading events to replace with a gap marker
	silent  bool             // the marker is not sent

	suspect   health.Suspect
	confirmed bool // it was rejected again after the target had accepted another request

	batch          int // events in the next retry
	backoff        health.Backoff
	markerRejected bool
	lastError      string
}

// parking is the dead-letter queue of one rule. It retries one channel at a time. It is part of the queue.
//
// Events of a confirmed channel become stored while there is room. Stored events count as finished, so the cursor passes them. That is safe
// because every commit writes the row before it moves the cursor.
type parking struct {
	channels []*parkedChannel // in the order of parking
	byName   map[string]*parkedChannel

	durable     bool // the cluster can store parked events
	events      int  // stored
	bytes       int  // upper bound of the row's size
	dirty       bool // the row is out of date
	full        bool // a confirmed channel has events that do not fit
	unconfirmed int  // channels

	inFlight *parkedRetry
	backoff  health.Backoff // of all retries; it counts the failures that no channel explains
	takeover time.Time      // no retry before, even on request
}

// parkedRetry is one attempt to deliver the leading events of a parked channel.
type parkedRetry struct {
	channel *parkedChannel
	events  []dispatch.Event
	skip    bool // send a gap marker for the events instead
	silent  bool // with skip: send nothing
	sentAt  time.Time
}

// size returns the number of events in the request.
func (r *parkedRetry) size() int {
	if r.skip {
		return 1
	}
	return len(r.events)
}

// admits reports whether another channel may be parked.
func (k *parking) admits(targetWorks bool) bool {
	return len(k.channels) < parkedChannelsMax && (targetWorks || k.unconfirmed < unconfirmedMax)
}

func (k *parking) add(c *parkedChannel) {
	if k.byName == nil {
		k.byName = map[string]*parkedChannel{}
	}
	k.channels, k.byName[c.name] = append(k.channels, c), c
	if !c.confirmed {
		k.unconfirmed++
	}
}

// restore adds channels from the stored row. It drops events that the rule no longer selects, and those after the cursor, which are read
// from the log again.
func (k *parking) restore(channels []*parkedChannel, cursor uint64, wanted func(*dispatch.Event) bool) {
	for _, c := range channels {
		var lastSkipped uint64
		if c.skipped > 0 {
			lastSkipped = c.events[c.skipped-1].Seq
		}
		c.events = slices.DeleteFunc(c.events, func(e dispatch.Event) bool { return e.Seq > cursor || !wanted(&e) })
		k.dirty = k.dirty || len(c.events) < c.stored
		if len(c.events) == 0 {
			continue
		}
		c.stored, c.skipped, c.confirmed, c.batch = len(c.events), 0, true, 1
		for i := range c.events {
			if c.events[i].Seq <= lastSkipped {
				c.skipped++
			}
		}
		c.suspect = health.RestoredSuspect()
		k.add(c)
		k.events, k.bytes, k.durable = k.events+c.stored, k.bytes+c.storedSize(), true
	}
}

// store adds as many of a channel's events to the row as fit, and passes their sequence numbers to finish.
func (k *parking) store(c *parkedChannel, finish func(seq uint64)) {
	for k.durable && c.confirmed && c.stored < len(c.events) {
		size := c.eventSize(c.stored)
		if k.events >= parkedEventsMax || k.bytes+size > parkedBytesMax {
			k.full = true
			return
		}
		finish(c.events[c.stored].Seq)
		c.stored++
		k.events, k.bytes, k.dirty = k.events+1, k.bytes+size, true
	}
}

// due returns the channel that is retried next, and when. It returns nil if there is none or a retry is in flight.
func (k *parking) due() (next *parkedChannel, at time.Time) {
	if k.inFlight != nil || len(k.channels) == 0 {
		return nil, at
	}
	next = slices.MinFunc(k.channels, func(a, b *parkedChannel) int { return a.backoff.Until.Compare(b.backoff.Until) })
	return next, health.Later(health.Later(next.backoff.Until, k.backoff.Until), k.takeover)
}

// begin starts a retry of a channel with at most batch events.
func (k *parking) begin(now time.Time, c *parkedChannel, batch int) *parkedRetry {
	n := c.skipped
	if n == 0 {
		n = min(len(c.events), c.batch, batch)
	}
	k.inFlight = &parkedRetry{channel: c, events: c.events[:n:n], skip: c.skipped > 0, silent: c.silent, sentAt: now}
	return k.inFlight
}

// delivered removes the events of the retry in flight. A channel without events is no longer parked.
func (k *parking) delivered(now time.Time, finish func(seq uint64)) {
	c, n := k.inFlight.channel, len(k.inFlight.events)
	k.inFlight, k.backoff = nil, health.Backoff{Until: now}
	stored := min(n, c.stored)
	for _, e := range c.events[stored:n] {
		finish(e.Seq)
	}
	k.bytes -= c.storedSize()
	c.events, c.stored, c.skipped = c.events[n:], c.stored-stored, max(c.skipped-n, 0)
	k.events, k.bytes, k.dirty = k.events-stored, k.bytes+c.storedSize(), k.dirty || stored > 0
	c.batch, c.backoff, c.silent, c.markerRejected = parkedEventsMax, health.Backoff{Until: now}, false, false
	if len(c.events) == 0 {
		k.channels = slices.DeleteFunc(k.channels, func(other *parkedChannel) bool { return other == c })
		delete(k.byName, c.name)
		if !c.confirmed {
			k.unconfirmed--
		}
	}
	if k.full {
		k.full = false
		for _, other := range k.channels {
			k.store(other, finish)
		}
	}
}

// failed records that the retry in flight has failed. It reports whether the channel is known to be the cause.
func (k *parking) failed(now time.Time, err error, blame health.Blame, jitter float64) (blamed bool) {
	c, wasMarker, rejected := k.inFlight.channel, k.inFlight.skip, blame >= health.Suspected
	k.inFlight = nil
	c.batch, c.lastError, c.markerRejected = 1, err.Error(), c.markerRejected || rejected && wasMarker
	if c.skipped > 0 && !wasMarker { // a skip that arrived meanwhile takes effect immediately
		c.backoff.Expedite(now)
	}
	if blame == health.Confirmed && !c.confirmed {
		c.confirmed = true
		k.unconfirmed--
	}
	if !rejected || !c.confirmed {
		k.backoff.Fail(now, jitter)
		return false
	}
	k.backoff = health.Backoff{Until: now.Add(parkedInterval)}
	return true
}

// targetAccepted makes unconfirmed channels due, because their next retry shows whether they or the target were the cause.
func (k *parking) targetAccepted(now time.Time) {
	if k.backoff.Failures > 0 {
		k.backoff = health.Backoff{Until: now.Add(parkedInterval)}
	}
	if k.unconfirmed == 0 {
		return
	}
	for _, c := range k.channels {
		if !c.confirmed {
			c.backoff.Expedite(now)
		}
	}
}

// expedite makes a channel due before all others.
func (k *parking) expedite(now time.Time, c *parkedChannel) {
	c.backoff, k.backoff = health.Backoff{Until: now.Add(-health.RetryMax)}, health.Backoff{Until: now}
}

// skip replaces all events of a channel with a gap marker. If the target has rejected the marker of an earlier skip, none is sent.
func (k *parking) skip(now time.Time, c *parkedChannel) {
	c.skipped, c.silent = len(c.events), c.markerRejected
	k.dirty = k.dirty || c.stored > 0
	k.expedite(now, c)
}

// size returns the number of parked events, stored or not.
func (k *parking) size() (events int) {
	for _, c := range k.channels {
		events += len(c.events)
	}
	return events
}

// exhausted reports whether further rejected events block other channels.
func (k *parking) exhausted() bool { return k.full || len(k.channels) >= parkedChannelsMax }
