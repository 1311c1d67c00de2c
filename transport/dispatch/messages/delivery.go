package messages

import (
	"cmp"
	"slices"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/internal/policy"
	"innkeeper/transport/dispatch/target"
)

// batchBytes bounds the body of a batched request, unless one publish alone exceeds it: many servers take a mebibyte and no
// more.
const batchBytes = 1_000_000

// itemBytes is more than what a batched request says of an item beside its data.
const itemBytes = 512

// tapItem is an item that waits for its request.
type tapItem struct {
	dispatch.Item
	turn int    // which of the turns it is of
	upTo string // position up to which the channel is told with it; "": its publish goes on
	last bool   // of what was read of the channel
}

// tapItems are the items of a turn, for which told is the position behind all that was read. A position stands behind a
// whole publish. Where each message has a request of its own, the id of the last one tells the next turn where to continue.
func tapItems(turn int, items []dispatch.Item, told string) []tapItem {
	list := make([]tapItem, len(items))
	for i := range items {
		t := &list[i]
		t.Item, t.turn, t.last = items[i], turn, i+1 == len(items)
		if t.last {
			t.upTo = told
		} else if (items[i].Name != dispatch.GapName || items[i].Of != "") && items[i].Serial != items[i+1].Serial {
			t.upTo = frame.SerialPosition(items[i].Serial)
		}
	}
	return list
}

// behind leaves out the items up to the one with an id: the target accepted them.
func behind(items []dispatch.Item, id string) []dispatch.Item {
	if id == "" {
		return items
	}
	return items[slices.IndexFunc(items, func(it dispatch.Item) bool { return it.ID == id })+1:]
}

// fill says how many of the items the next request tells: as many as hold no more than so many events and bytes, and one at
// least. full says that it would be as many if more waited.
func fill(items []tapItem, events, bytes int) (n int, full bool) {
	for ; n < len(items); n++ {
		events -= max(items[n].Count, 1)
		bytes -= len(items[n].Data) + itemBytes
		if n > 0 && (events < 0 || bytes < 0) {
			return n, true
		}
	}
	return n, events <= 0 || bytes <= 0
}

// delivery is a turn under way: what was read of its channels goes out in as many requests as it takes, one after the other.
type delivery struct {
	*ruleWorker
	until    time.Time // only the first request begins later
	requests int       // made
	results  []tapDone // by turn: what is told by now
	read     []tapDone // by turn: what will be when all is told that was read
	waiting  []tapItem
	failure  error // of the last request
}

// turn reads the channels' news and tells them. A request that was accepted counts, whatever becomes of those behind it. What
// is not told in the time in which a node may send without asking whether it still owns the channels is left to another
// turn.
func (k *ruleWorker) turn(turns []tapTurn) {
	t := delivery{
		ruleWorker: k, until: time.Now().Add(k.taps.cfg.LeaseTTL - k.rule.Timeout),
		results: make([]tapDone, len(turns)), read: make([]tapDone, len(turns)),
	}
	for i := range turns {
		t.results[i] = tapDone{tapTurn: turns[i], told: turns[i].cursor}
		t.read[i] = t.results[i]
	}
	for i := range turns {
		if t.failure != nil || t.late() {
			break
		}
		items := k.news(&turns[i], &t.read[i])
		if len(items) == 0 {
			t.results[i] = t.read[i]
			k.taps.progress(k, &t.results[i])
			continue
		}
		t.waiting = append(t.waiting, tapItems(i, items, t.read[i].told)...)
		t.send(false)
	}
	t.send(true)
	if k.ctx.Err() != nil {
		t.failure = nil // given up by us
	}
	if t.failure != nil && t.passes() {
		k.tally.Failed(time.Now(), t.failure)
		t.failure = nil // the next turn begins at once
	}
	k.settle(t.results, t.failure)
}

func (t *delivery) late() bool { return t.requests > 0 && time.Now().After(t.until) }

// send makes the requests that are full, or all.
func (t *delivery) send(all bool) {
	for t.failure == nil && !t.late() {
		room := t.dropOver()
		n, full := fill(t.waiting, t.rule.Batch, room)
		if n == 0 || !full && !all {
			return
		}
		t.requests++
		if t.failure = t.request(t.waiting[:n]); t.failure == nil {
			t.accepted(t.waiting[:n], full)
			t.waiting = t.waiting[n:]
			continue
		}
		if n == 1 {
			t.results[t.waiting[0].turn].size = t.sizeVerdict(&t.waiting[0].Item, t.failure)
		}
		for i := range t.waiting[:n] {
			t.results[t.waiting[i].turn].refused = true
		}
	}
}

// dropOver forgets what waits of channels that have another owner by now. It returns how many bytes the next request holds at most.
func (t *delivery) dropOver() (room int) {
	t.taps.mu.Lock()
	defer t.taps.mu.Unlock()
	t.waiting = slices.DeleteFunc(t.waiting, func(it tapItem) bool { return t.queue.over(t.results[it.turn].tapKey) })
	return t.room.Current
}

// accepted notes how far the items of a request brought their channels.
func (t *delivery) accepted(items []tapItem, full bool) {
	if full {
		t.taps.mu.Lock()
		t.room.Accepted()
		t.taps.mu.Unlock()
	}
	for i := range items {
		it := &items[i]
		d := &t.results[it.turn]
		if d.bare && it.Name != dispatch.GapName {
			d.bare = false
			t.skipGap(it.Channel)
		}
		if d.partly = cmp.Or(it.Of, it.ID); it.upTo != "" {
			d.told, d.partly = it.upTo, ""
		}
		if it.last {
			*d = t.read[it.turn]
		}
		d.accepted = true
		if it.Name == dispatch.GapName {
			t.tally.Gap()
			t.noteOversized(&it.Item)
		}
		if i+1 == len(items) || items[i+1].turn != it.turn {
			t.taps.progress(t.ruleWorker, d)
		}
	}
}

// gapRefusals is how often in a row a target refuses a channel before what follows a gap is tried without it: for half a minute.
const gapRefusals = 8

// passes says whether the next turn leaves out a gap that was refused. It never expires, so a receiver that knows no such items would get nothing
// more of the channel. A target that is down refuses what follows as well: then the gap is sent again.
func (t *delivery) passes() bool {
	gap := &t.waiting[0]
	d := &t.results[gap.turn]
	e := target.Classify(t.failure)
	answered := e.RetryAfter == 0 && (e.Stage == target.Response || e.Stage == target.Broken)
	d.passes = answered && gap.Name == dispatch.GapName && gap.Of == "" && !gap.last && d.refusals >= gapRefusals
	return d.passes
}

// skipGap notes that a target accepted what follows a gap that it refuses.
func (k *ruleWorker) skipGap(name string) {
	k.tally.Skip(1)
	k.taps.cfg.Logger.Warn("target rejects gap items but accepts the messages after them; make it respond with 2xx to items named channel.gap",
		"app", k.rule.App, "rule", k.rule.ID, "channel", name)
}

// request makes one request.
func (k *ruleWorker) request(waiting []tapItem) error {
	items, ids := make([]dispatch.Item, len(waiting)), make([]dispatch.Event, len(waiting))
	for i := range waiting {
		items[i] = waiting[i].Item
		ids[i].ID = items[i].Channel + "/" + items[i].ID
		ids[i].Channel, ids[i].Trace = items[i].Channel, items[i].Trace
	}
	k.tally.Attempt()
	err := k.sink.Deliver(k.ctx, items, ids)
	if err == nil {
		k.tally.Accepted(len(items), 0)
	}
	if len(items) > 1 && policy.TooLarge(err) {
		k.taps.mu.Lock()
		k.room.Refused(sizeOf(waiting))
		k.taps.mu.Unlock()
	}
	return err
}

// sizeOf is what items take at most in a batched request.
func sizeOf(items []tapItem) (bytes int) {
	for i := range items {
		bytes += len(items[i].Data) + itemBytes
	}
	return bytes
}
