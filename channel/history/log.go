package history

import (
	"iter"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/input"
	"innkeeper/channel/serial"
)

// Log is the history of a channel on its owner.
type Log struct {
	last          serial.Stamp // the greatest that was assigned or observed
	highWatermark serial.Stamp // the greatest that clients may know
	completeAfter serial.Stamp // no later publish was lost or evicted
	expired       serial.Stamp // publishes up to here may have expired
	buf           *buffer      // nil while nothing is retained
	synced        *Replicas    // those that have received everything in buf
	provisional   bool         // highWatermark is only a lower bound, which no gateway has received
	dropped       bool         // an earlier buf has dropped a message
}

// NewLog returns an empty log whose serials continue after floor.
func NewLog(floor serial.Stamp) Log { return Log{last: floor, highWatermark: floor, provisional: true} }

// SetBounds notes that this owner or its predecessors have retained all publishes after one stamp, and that those up to another may have
// expired.
func (l *Log) SetBounds(completeAfter, expired serial.Stamp) {
	l.completeAfter, l.expired = completeAfter, expired
}

// Bounds describes the positions of a Log.
type Bounds struct {
	Last          serial.Stamp // the greatest that was assigned or observed
	HighWatermark serial.Stamp // the greatest that clients may know
	CompleteAfter serial.Stamp // no later publish was lost or evicted
	HasVisible    bool         // a retained publish is at or below the high watermark
}

// Bounds returns the log's positions.
func (l *Log) Bounds() Bounds {
	return Bounds{l.last, l.highWatermark, l.completeAfter, l.buf != nil && l.buf.released > 0}
}

// Empty reports whether nothing is retained.
func (l *Log) Empty() bool { return l.buf == nil }

// Entries yields the retained publishes after a stamp, including the pending ones.
func (l *Log) Entries(after serial.Stamp) iter.Seq[Entry] { return l.buf.after(after) }

// Point returns where a new attachment begins: all future publishes follow it.
func (l *Log) Point(unixMs int64) serial.Stamp {
	if l.provisional {
		// This is above the points of earlier owners, which are not replicated.
		l.highWatermark = serial.Point(max(l.last.UnixMs(), unixMs))
		l.last = l.highWatermark
	}
	if l.last.IsZero() {
		l.last = serial.At(unixMs, 0)
	}
	if l.highWatermark.IsZero() {
		l.highWatermark = l.last
	}
	l.provisional = false
	return l.highWatermark
}

// Gap says which gateways may have missed publishes that cannot be fetched.
type Gap uint8

// The results of Observe.
const (
	NoGap      Gap = iota
	GatewayGap     // the gateway that reported the stamp
	ChannelGap     // all gateways
)

// maxClockSkew bounds how far a gateway's stamp may be ahead of this clock and of all serials. No owner can have assigned a later one,
// and continuing after it would permanently distort the channel's serials.
const maxClockSkew = time.Minute

// Observe applies the latest stamp that a gateway has received from an owner. With fullSync, the gateway needs everything after it.
func (l *Log) Observe(env *Env, seen serial.Stamp, fullSync bool) Gap {
	switch {
	case seen.IsZero():
		return NoGap
	case seen.UnixMs() > max(env.UnixMs, l.last.UnixMs())+maxClockSkew.Milliseconds():
		return GatewayGap
	case l.provisional && l.needsNoEntry(seen):
		l.provisional, l.highWatermark, l.last = false, seen, serial.Max(l.last, seen)
	case l.provisional || !l.canResumeFrom(seen):
		l.skipPast(seen)
		return ChannelGap
	}
	if fullSync && seen.Less(l.completeAfter) {
		return GatewayGap
	}
	return NoGap
}

// needsNoEntry reports whether a stamp can be valid without a retained publish: it is a point, or its publish would be gone by now.
func (l *Log) needsNoEntry(seen serial.Stamp) bool {
	return seen.IsPoint() || !l.completeAfter.Less(seen) || !l.expired.Less(seen)
}

// canResumeFrom reports whether a stamp is consistent with the log.
func (l *Log) canResumeFrom(seen serial.Stamp) bool {
	return !l.highWatermark.Less(seen) && (l.needsNoEntry(seen) || l.buf.at(seen) != nil)
}

// skipPast continues after a stamp that an earlier owner delivered without replicating it. Other gateways may have missed that publish,
// and its publisher may retry it. The next delivery does not follow the stamp directly, so a gateway at that position detects the gap
// before it delivers anything.
func (l *Log) skipPast(seen serial.Stamp) {
	above := seen
	if !seen.IsPoint() {
		if above = serial.Point(seen.UnixMs()); seen.Less(l.last) {
			above = seen.Next()
		}
		l.DistrustStream(seen)
	}
	if l.provisional {
		l.provisional, l.highWatermark = false, above
	}
	l.last, l.completeAfter = serial.Max(l.last, above), serial.Max(l.completeAfter, above)
	if !l.buf.pending() { // pending publishes must still follow the high watermark
		l.highWatermark = serial.Max(l.highWatermark, above)
	}
}

// Expire removes what is older than its retention.
func (l *Log) Expire(env *Env) {
	b := l.buf
	if b == nil {
		return
	}
	if b.loaded != nil {
		if !env.Persist.Readable() {
			b.stopPersisting()
		}
		b.expireLoaded(env.Since - loadedLifetime)
	}
	if env.Age >= env.IDRetention {
		b.turns = nil // publishes that an earlier owner may have accepted are no longer retried
	}
	messages, ids := env.Since-env.Retention, env.Since-env.IDRetention
	if len(b.entries) > 0 && b.entries[0].at <= messages || b.oldIDs != nil && b.oldIDs.list[0].at <= ids {
		l.expired = serial.Max(l.expired, b.expire(messages, ids))
	}
	b.expireStream(env.UnixMs)
	if b.stream.schedule(env); b.empty() {
		l.dropped, l.buf = l.dropped || b.dropped, nil
	}
}

// Deadline returns when Expire or RenewStream is needed next, or 0. The arguments are those of Config.
func (l *Log) Deadline(retention, idRetention time.Duration) (at time.Duration) {
	b := l.buf
	if b == nil {
		return 0
	}
	slack := retention / expirySlack
	if b.released > 0 {
		at = b.entries[0].at + retention + slack
	}
	if b.oldIDs != nil {
		at = input.Earliest(at, b.oldIDs.list[0].at+idRetention+slack)
	}
	if b.stream != nil {
		at = input.Earliest(at, b.stream.wakeAt)
	}
	if b.loaded != nil && len(b.entries) == 0 {
		at = input.Earliest(at, b.loaded.entries[0].at+loadedLifetime)
	}
	return at
}

// Clear drops everything that is retained, as if it had expired.
func (l *Log) Clear() {
	if l.buf != nil {
		l.expired, l.buf, l.dropped = serial.Max(l.expired, l.buf.last), nil, true
	}
}

// Forget erases messages.
func (l *Log) Forget(f *Forgotten) {
	if l.buf != nil {
		l.buf.forget(f)
	}
}

// HasID reports whether a publish or presence change with an ID is retained.
func (l *Log) HasID(id string) bool {
	e, _ := l.buf.find(id)
	return e != nil
}

// LeftAfter reports whether a member's own client has sent a leave that is newer than m. A leave after a lost connection does not count.
func (l *Log) LeftAfter(m *frame.Member) bool {
	if l.buf == nil {
		return false
	}
	for i := len(l.buf.entries) - 1; i >= 0; i-- {
		events := l.buf.entries[i].presence()
		for j := range events {
			if e := &events[j]; e.Action == frame.Leave && e.ConnID == m.ConnID && e.ClientID == m.ClientID {
				if _, _, own := e.Said(); own && e.Newer(m) {
					return true
				}
			}
		}
	}
	return false
}
