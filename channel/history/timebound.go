package history

import (
	"cmp"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// SerialsReached notes that the serials had reached a Unix time at the end of a history request, because they were ahead of the clock.
func (r *Read) SerialsReached(ms int64) { r.reach = ms }

// boundOfTime returns a stamp at which a read of the publishes up to endMs can end. reachedMs is what serials are known to have reached by then.
//
// After the clock has gone back, serials stay at its earlier time until it catches up, while publishes have the right time. Meanwhile, there
// is no such bound. Afterwards, reachedMs covers those publishes. If an earlier release has stored them, they are the first after the usual
// bound, unless the channel also has some with the wrong time.
func (r *reader) boundOfTime(reachedMs, endMs, nowMs int64) serial.Stamp {
	withSlack := func(unixMs int64) serial.Stamp { return serial.Point(unixMs + serial.AheadTolerance.Milliseconds()) }
	bound := withSlack(reachedMs)
	coversAll, serialsAreAhead := !r.upTo.IsZero() && !bound.Less(r.upTo), withSlack(nowMs).Less(r.upTo)
	if coversAll || serialsAreAhead {
		return r.upTo
	}
	err := r.archive.Read(r.channel, StoredRange{After: bound, Until: r.upTo, SkipAppends: true}, func(at serial.Stamp, data []byte) bool {
		if d := r.decode(data); d != nil && d.TimeMs <= endMs {
			bound = withSlack(at.UnixMs())
		}
		return false
	})
	r.err = cmp.Or(r.err, err)
	return bound
}

// PublishedMs returns the Unix time of a stored publish, or 0 if it cannot be decoded. Its serial is later if the clock has gone back.
func PublishedMs(data []byte) int64 {
	m, _ := frame.DecodeToGateway(data) // readers report a publish that cannot be decoded
	if d, ok := m.(*frame.Delivery); ok && d != nil {
		return d.TimeMs
	}
	return 0
}

// IsDisplaced reports whether the serial of a publish is later than its time, because the clock had gone back.
func IsDisplaced(d *frame.Delivery) bool {
	return serial.Parse(d.Serial).AheadOf(d.TimeMs)
}

// DisplacedPast reports whether a publish is older than sinceMs, although its serial follows that. It trusts neither a sinceMs in the future,
// nor the time of a publish whose serial the clock has reached, which may come from a clock that was behind.
func DisplacedPast(d *frame.Delivery, sinceMs, nowMs int64) bool {
	return d.TimeMs < sinceMs && sinceMs <= nowMs && IsDisplaced(d) && serial.Parse(d.Serial).UnixMs() > nowMs
}

// PublishedWithin reports whether the Unix times of two publishes allow the second to be a retry of the first. Their serials alone do not
// tell: after a wrong date, those are close together however much time passes.
func PublishedWithin(firstMs, secondMs int64, window time.Duration) bool {
	return max(secondMs-firstMs, firstMs-secondMs) < window.Milliseconds()
}

// startsByTime reports whether a client's query begins at a time that says nothing about the channel's serials, because those are ahead of the
// clock. Its result is complete if nothing is missing that was published since then.
func (l *Log) startsByTime(env *Env, q *frame.History) bool {
	return q.After != "" && !q.ForRule && q.StartMs > 0 && q.StartMs <= env.UnixMs && l.last.AheadOf(env.UnixMs)
}

// retainsSince reports whether memory has all publishes since a Unix time.
func (l *Log) retainsSince(env *Env, ms int64) bool {
	missingUpTo, visible := serial.Max(l.completeAfter, l.expired), l.buf.visible()
	for i := range visible {
		if e := &visible[i]; e.timeMs() < ms && !e.stamp.Less(missingUpTo) {
			return true // what is missing is older still
		}
	}
	lostAny := env.Memory.Began.Less(l.completeAfter)
	return !lostAny && env.UnixMs-ms <= min(env.Memory.Age, env.Retention).Milliseconds()
}

// storesSince reports whether the disk has received all publishes since the start of a query.
func (p *picker) storesSince(env *Env, page *Page) bool {
	since := env.Disk.Since
	hasOlder := !page.older.IsZero() && !page.older.Less(since)
	return !p.after.Less(since) || p.byTime && (hasOlder || env.UnixMs-p.q.StartMs <= env.Memory.Age.Milliseconds())
}

// trimmedSince reports whether publishes since the start of a query by time may have been removed by the limits of Persist. The arguments are
// those of trimmedAfter.
func (r *reader) trimmedSince(asked *Read, found Persist, all bool) bool {
	if !r.older.IsZero() {
		return false // the oldest are removed first
	}
	keep := &asked.keep
	return keep.mayBeReached(found, all) || keep.Age > 0 && asked.nowMs-asked.history.StartMs > keep.Age.Milliseconds()
}
