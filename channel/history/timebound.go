package history

import (
	"cmp"
	"time"

	"innkeeper/channel/serial"
)

// clockSlack is how far a serial's time may be ahead of its publish without a search for it.
const clockSlack = time.Minute

// boundOfTime returns a stamp at which a read of the publishes up to a Unix time can end.
//
// After the clock has gone back, serials stay at its earlier time until it catches up, while publishes have the right time. Meanwhile, there
// is no such bound. Afterwards, those publishes are the first after the usual bound, unless the channel also has some with the wrong time.
func (r *reader) boundOfTime(endMs, nowMs int64) serial.Stamp {
	withSlack := func(unixMs int64) serial.Stamp { return serial.Point(unixMs + clockSlack.Milliseconds()) }
	bound := withSlack(endMs)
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
