package messages

import (
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/health"
)

// An item that the target rejects alone with 413 is replaced by a gap after this many attempts and this much time. Otherwise its channel
// would wait until the item expires, which can take days. The wait gives an operator time to raise the limit of a proxy.
const (
	oversizedTimes = 3
	oversizedFor   = rejectedFor
	// An item waits for at most 1/oversizedPart of its channel's retention, so that later messages do not expire meanwhile.
	oversizedPart = 3
)

// splitAfterTimeouts is how often a channel fails before a timeout splits a publish. Its messages otherwise stay in one request.
const splitAfterTimeouts = 2

// sizeVerdict is what a failed request with one item shows about the item's size.
type sizeVerdict struct {
	split string // the serial of a publish whose messages may be accepted separately
	alone string // the ID of an item with one message that is too large
	gap   bool   // the item was the gap that replaces an oversized one
	last  int64  // Unix time in ms after which the item waits no longer; 0 if there is no such limit
}

// verdictOn judges an item of a channel that had failed some times before.
func verdictOn(it *dispatch.Item, err error, failures int) (v sizeVerdict) {
	tooLarge := health.TooLarge(err) && dispatch.RetryAfter(err) == 0
	switch {
	case it.Of != "":
		v.gap = true
	case it.Name == dispatch.GapName:
	case it.Count > 1 && (tooLarge || health.TimedOut(err) && failures >= splitAfterTimeouts):
		v.split = it.Serial
	case tooLarge:
		v.alone = it.ID
	}
	return v
}

// oversized is the item of a channel that is too large for the target.
type oversized struct {
	id    string
	since time.Time // of the first rejection
	times int
	last  int64 // see sizeVerdict
	again bool  // an earlier item was replaced and the channel still lags, so this one does not wait as long
}

// rejected records a verdict. After a rejected gap, the item itself is tried again.
func (o *oversized) rejected(now time.Time, v sizeVerdict) {
	switch {
	case v.gap:
		*o = oversized{}
	case v.alone == "":
	case v.alone != o.id:
		*o = oversized{id: v.alone, since: now, times: 1, last: v.last, again: o.toReplace(now) != ""}
	default:
		o.times, o.last = o.times+1, v.last
	}
}

// toReplace returns the ID of the item if it is time to replace it, and otherwise "".
func (o *oversized) toReplace(now time.Time) string {
	if o.times >= oversizedTimes && (o.again || now.Sub(o.since) >= oversizedFor || o.last != 0 && now.UnixMilli() >= o.last) {
		return o.id
	}
	return ""
}
