package messages

import (
	"time"

	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
)

// A target that answers 413 to an item alone receives a gap in its place when it has done so this often and for so long: else the channel would wait
// until the item expires, which can take days. Meanwhile somebody may correct the limit of a proxy.
const (
	oversizedTimes = 3
	oversizedFor   = 10 * time.Minute
	// oversizedPart is which part of the time that a channel keeps messages an item waits at most: what is behind it must not expire meanwhile.
	oversizedPart = 3
)

// verdict is what a refused request with one item says of its size.
type verdict struct {
	split string // serial of a publish whose messages may be accepted one by one
	alone string // id of an item that holds one message, and was too large
	gap   bool   // it was not an item that is too large, but the gap in its place
	last  int64  // Unix time in ms after which that item does not wait any longer; 0: it has no such limit
}

func verdictOn(it *dispatch.Item, err error) (v verdict) {
	switch {
	case it.Of != "":
		v.gap = true
	case !policy.TooLarge(err) || dispatch.RetryAfter(err) > 0 || it.Name == dispatch.GapName:
	case it.Count > 1:
		v.split = it.Serial
	default:
		v.alone = it.ID
	}
	return v
}

// sizeVerdict is verdictOn, with how long the item may wait in its channel.
func (k *ruleWorker) sizeVerdict(it *dispatch.Item, err error) verdict {
	v := verdictOn(it, err)
	if keeps := k.taps.cfg.Keeps; v.alone != "" && keeps != nil {
		if kept := keeps(k.rule.App, it.Channel); kept > 0 {
			v.last = it.TimestampMs + (kept / oversizedPart).Milliseconds()
		}
	}
	return v
}

// oversized is the item of a channel that is too large for the target.
type oversized struct {
	id    string
	since time.Time // first refused
	times int
	last  int64 // of a verdict
	again bool  // one before it was replaced, and the channel still lags: this one does not wait as long
}

// refused takes in what a turn says. After a gap that was refused, the item itself is tried again.
func (o *oversized) refused(now time.Time, v verdict) {
	switch {
	case v.gap:
		*o = oversized{}
	case v.alone == "":
	case v.alone != o.id:
		*o = oversized{id: v.alone, since: now, times: 1, last: v.last, again: o.skip(now) != ""}
	default:
		o.times, o.last = o.times+1, v.last
	}
}

// skip is the item to replace; "": none.
func (o *oversized) skip(now time.Time) string {
	due := o.again || now.Sub(o.since) >= oversizedFor || o.last != 0 && now.UnixMilli() >= o.last
	if o.times < oversizedTimes || !due {
		return ""
	}
	return o.id
}

// replaceOversized puts a gap in the place of the item that a turn skips.
func (k *ruleWorker) replaceOversized(items []dispatch.Item, turn *tapTurn) {
	for i := range items {
		if it := &items[i]; turn.skip != "" && it.ID == turn.skip {
			gap := k.sink.Gap(turn.channel, turn.cursor, "too large: the target answered 413")
			gap.Rename("gap-" + it.ID)
			gap.Serial, gap.Of = it.Serial, it.ID
			*it = gap
		}
	}
}

// noteOversized has the log say that a gap was accepted in the place of an item.
func (k *ruleWorker) noteOversized(gap *dispatch.Item) {
	if gap.Of != "" {
		k.taps.cfg.Logger.Warn("message skipped because the target rejects it as too large; raise the target's limit on request bodies",
			"app", k.rule.App, "rule", k.rule.ID, "channel", gap.Channel, "message", gap.Of)
	}
}
