package events

import (
	"slices"
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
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

	accepts      uint64 // pump.accepts at the first rejection
	confirmed    bool   // it was rejected again after the target had accepted another request
	unclassified bool   // it was parked for an error that the target reports as temporary; see pump.failsAlone

	batch          int // events in the next retry
	failures       int // consecutive
	markerRejected bool
	ready          time.Time
	lastError      string
}

// rejectedWith reports whether a failed retry counts against the channel rather than against the target.
func (c *parkedChannel) rejectedWith(err error) bool {
	return policy.IsRejection(err) || c.unclassified && policy.MayBeContent(err)
}

// parking is the dead-letter queue of one rule. It retries one channel at a time. Like pump, it does no I/O.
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

	flying   *parkedRetry
	failures int       // consecutive failed retries that the channel does not explain
	resume   time.Time // no retry before
	clear    time.Time // no retry before, even on request; see overlap
}

// parkedRetry is one attempt to deliver the leading events of a parked channel.
type parkedRetry struct {
	channel *parkedChannel
	events  []dispatch.Event
	skip    bool // send a gap marker for the events instead
	silent  bool // with skip: send nothing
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
		c.unclassified = true // the row does not record the class of the error
		for i := range c.events {
			if c.events[i].Seq <= lastSkipped {
				c.skipped++
			}
		}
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
	if k.flying != nil || len(k.channels) == 0 {
		return nil, at
	}
	next = slices.MinFunc(k.channels, func(a, b *parkedChannel) int { return a.ready.Compare(b.ready) })
	return next, slices.MaxFunc([]time.Time{next.ready, k.resume, k.clear}, time.Time.Compare)
}

// begin starts a retry of a channel with at most batch events.
func (k *parking) begin(c *parkedChannel, batch int) *parkedRetry {
	n := c.skipped
	if n == 0 {
		n = min(len(c.events), c.batch, batch)
	}
	k.flying = &parkedRetry{channel: c, events: c.events[:n:n], skip: c.skipped > 0, silent: c.silent}
	return k.flying
}

// delivered removes the events of the retry in flight. A channel without events is no longer parked.
func (k *parking) delivered(now time.Time, finish func(seq uint64)) {
	c, n := k.flying.channel, len(k.flying.events)
	k.flying, k.failures, k.resume = nil, 0, now
	stored := min(n, c.stored)
	for _, e := range c.events[stored:n] {
		finish(e.Seq)
	}
	k.bytes -= c.storedSize()
	c.events, c.stored, c.skipped = c.events[n:], c.stored-stored, max(c.skipped-n, 0)
	k.events, k.bytes, k.dirty = k.events-stored, k.bytes+c.storedSize(), k.dirty || stored > 0
	c.batch, c.failures, c.ready, c.silent, c.markerRejected = parkedEventsMax, 0, now, false, false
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

// failed schedules the next attempt after a failed retry. It returns true if the failure confirms that the channel is the cause.
func (k *parking) failed(now time.Time, err error, accepts uint64, jitter float64) (confirms bool) {
	c := k.flying.channel
	rejected := c.rejectedWith(err)
	c.markerRejected = c.markerRejected || rejected && k.flying.skip
	c.batch, c.failures, c.lastError = 1, c.failures+1, err.Error()
	if c.skipped == 0 || k.flying.skip { // a skip that arrived meanwhile takes effect immediately
		c.ready = now.Add(policy.Backoff(c.failures, jitter))
	}
	k.flying = nil
	if confirms = rejected && !c.confirmed && accepts > c.accepts; confirms {
		c.confirmed = true
		k.unconfirmed--
	}
	if rejected && c.confirmed {
		k.failures, k.resume = 0, now.Add(parkedInterval)
	} else {
		k.failures++
		k.resume = now.Add(policy.Backoff(k.failures, jitter))
	}
	return confirms
}

// targetAccepted makes unconfirmed channels due, because their next retry shows whether they or the target were the cause.
func (k *parking) targetAccepted(now time.Time) {
	if k.failures > 0 {
		k.failures, k.resume = 0, now.Add(parkedInterval)
	}
	if k.unconfirmed == 0 {
		return
	}
	for _, c := range k.channels {
		if !c.confirmed && c.ready.After(now) {
			c.ready = now
		}
	}
}

// hurry makes a channel due before all others.
func (k *parking) hurry(now time.Time, c *parkedChannel) {
	c.ready, c.failures = now.Add(-policy.RetryMax), 0
	k.failures, k.resume = 0, now
}

// skip replaces all events of a channel with a gap marker. If the target has rejected the marker of an earlier skip, none is sent.
func (k *parking) skip(now time.Time, c *parkedChannel) {
	c.skipped, c.silent = len(c.events), c.markerRejected
	k.dirty = k.dirty || c.stored > 0
	k.hurry(now, c)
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
