package history

import (
	"iter"
	"slices"
	"sort"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

const (
	// streamBytes bounds the estimated size of a stream's messages. The oldest are evicted first.
	streamBytes = 16 << 20
	// streamLarge raises that bound to this many times the largest large delivery of the epoch.
	streamLarge = 128
	// keyLifetime is how long an idempotency key is remembered, and keysMax how many of them a channel remembers.
	keyLifetime = 5 * time.Minute
	keysMax     = 1 << 16
)

// stream holds the numbered messages of a channel, its latest frame.Mark and its idempotency keys. All of these outlive buffer.entries.
//
// It is derived from the deliveries alone, so owners and replicas build the same stream without consulting settings. Whatever is still in
// buffer.entries may be unacknowledged and can be truncated, so only records up to base are evicted.
type stream struct {
	tip  streamRecord // the latest delivery of the current epoch; zero if there is no epoch
	base streamRecord // the latest one that has left buffer.entries

	log     []logRecord // the deliveries of the current epoch that have offsets
	bytes   int         // of log
	largest int         // largeSize of the largest delivery since log was last empty

	keys  []streamRecord // without messages
	byKey map[string]streamRecord

	observed serial.Stamp // deliveries up to here have been applied
	// suspect means that offsets above the tip's may have been shown, so the epoch must not continue.
	suspect bool
	wakeAt  time.Duration // on an owner: when something expires or the epoch must be renewed; 0 is never
}

type streamRecord struct {
	d     *frame.Delivery
	stamp serial.Stamp
}

// firstAfter returns the index of the first record after a stamp.
func firstAfter(list []streamRecord, p serial.Stamp) int {
	return sort.Search(len(list), func(i int) bool { return p.Less(list[i].stamp) })
}

// unnumbered reports whether a delivery has messages that bypassed the stream, because it was disabled or the owner was of an earlier
// release. The epoch ends there: a client that recovered across such messages would miss them.
func unnumbered(d *frame.Delivery) bool {
	return d.Epoch == "" && len(d.Messages) > 0 && !frame.Edits(d.Messages)
}

// hasState reports whether a delivery carries the state of a stream.
func hasState(d *frame.Delivery) bool { return d.Epoch != "" && d.Mark != nil }

// topBefore returns the stream's top offset just before a delivery that has state.
func topBefore(d *frame.Delivery) uint64 {
	if d.Offset > 0 {
		return d.Offset - 1
	}
	return d.Mark.Top
}

// observe applies a delivery that has been added to the entries.
func (b *buffer) observe(r streamRecord) {
	if b.stream == nil {
		if r.d.Mark == nil {
			return
		}
		b.stream = &stream{}
	}
	st := b.stream
	if !st.observed.Less(r.stamp) {
		return
	}
	st.observed = r.stamp
	st.addKey(r)
	if hasState(r.d) {
		st.advance(r)
	} else if unnumbered(r.d) {
		st.endEpoch()
	}
}

// restore applies a delivery that is older than the entries.
func (b *buffer) restore(r streamRecord, parts frame.Retained) {
	if b.stream == nil {
		b.stream = &stream{}
	}
	st := b.stream
	if !st.observed.Less(r.stamp) {
		return
	}
	st.observed, b.last = r.stamp, serial.Max(b.last, r.stamp)
	if parts&frame.RetainedKey != 0 {
		st.addKey(r)
	}
	if parts&^frame.RetainedKey != 0 && hasState(r.d) {
		st.advance(r)
		st.base = r
		if n := len(st.log); n > 0 && st.log[n-1].stamp == r.stamp {
			packLast(st.log)
		}
	}
}

func (st *stream) advance(r streamRecord) {
	switch tip := st.tip.d; {
	case tip == nil || tip.Epoch != r.d.Epoch:
		st.endEpoch()
	case topBefore(r.d) < tip.Mark.Top: // a disk has an unacknowledged delivery with the same offset
		st.endEpoch()
		st.suspect = true
	}
	st.tip = r
	if r.d.Offset > 0 && len(r.d.Messages) > 0 && r.d.Mark.Top-r.d.Offset == uint64(len(r.d.Messages)-1) {
		if len(st.log) == 0 {
			st.largest = 0
		}
		st.log, st.largest = appendRecord(st.log, newLogRecord(r)), max(st.largest, largeSize(r.d))
		st.bytes += DeliverySize(r.d)
	}
}

func (st *stream) endEpoch() {
	st.tip, st.base, st.log, st.bytes, st.suspect = streamRecord{}, streamRecord{}, nil, 0, false
}

func (st *stream) addKey(r streamRecord) {
	if r.d.Mark == nil || r.d.Mark.Key == "" {
		return
	}
	if st.byKey == nil {
		st.byKey = map[string]streamRecord{}
	}
	r.d = r.d.Light()
	st.keys, st.byKey[r.d.Mark.Key] = append(st.keys, r), r
}

func (st *stream) removeKey(r *streamRecord) {
	if key := r.d.Mark.Key; st.byKey[key].stamp == r.stamp {
		delete(st.byKey, key)
	}
	*r = streamRecord{}
}

// left notes that deliveries are leaving the entries. st may be nil.
func (st *stream) left(entries []entry) {
	if st == nil || st.tip.d == nil {
		return
	}
	for i := len(entries) - 1; i >= 0 && st.base.stamp.Less(entries[i].stamp); i-- {
		if e := &entries[i]; e.kept.Epoch == st.tip.d.Epoch {
			st.base = streamRecord{e.delivery(), e.stamp}
		}
	}
}

// truncateStream undoes the deliveries after a stamp, which have been removed from the entries.
func (b *buffer) truncateStream(after serial.Stamp) {
	st := b.stream
	if st == nil || !after.Less(st.observed) {
		return
	}
	if after.Less(st.base.stamp) {
		b.stream = nil // the state before base is not known any more
		return
	}
	st.observed = after
	for n := len(st.keys); n > 0 && after.Less(st.keys[n-1].stamp); n-- {
		st.removeKey(&st.keys[n-1])
		st.keys = st.keys[:n-1]
	}
	if st.tip.d == nil {
		return
	}
	if st.tip = b.lastState(len(b.entries)); st.tip.d == nil {
		st.endEpoch()
	}
	st.setLog(slices.Delete(st.log, logAfter(st.log, after), len(st.log)))
}

// lastState returns the latest record of the tip's epoch among base and the first n entries, or the zero record.
func (b *buffer) lastState(n int) streamRecord {
	st := b.stream
	for i := n - 1; i >= 0 && st.base.stamp.Less(b.entries[i].stamp); i-- {
		if e := &b.entries[i]; hasState(e.kept) && e.kept.Epoch == st.tip.d.Epoch {
			return streamRecord{e.delivery(), e.stamp}
		}
	}
	return st.base
}

func (st *stream) setLog(log []logRecord) {
	st.log, st.bytes = log, 0
	for _, r := range log {
		st.bytes += int(r.size)
	}
}

// expireStream removes what is no longer needed at a Unix time.
func (b *buffer) expireStream(unixMs int64) {
	st := b.stream
	if st == nil {
		return
	}
	for len(st.keys) > keysMax || len(st.keys) > 0 && unixMs >= st.keys[0].d.TimeMs+keyLifetime.Milliseconds() {
		st.removeKey(&st.keys[0])
		st.keys = st.keys[1:]
	}
	if len(st.keys) == 0 {
		st.keys, st.byKey = nil, nil
	}
	if len(b.entries) == 0 || st.tip.stamp.Less(b.entries[0].stamp) {
		st.base = st.tip // also if the entries were rebuilt from disk without it
	}
	for len(st.log) > 0 && !st.base.stamp.Less(st.log[0].stamp) {
		if st.log[0].top > st.base.d.Mark.Floor && unixMs < st.tip.d.Mark.ExpiresMs && st.bytes <= max(streamBytes, streamLarge*st.largest) {
			break
		}
		st.bytes -= int(st.log[0].size)
		st.log[0], st.log = logRecord{}, st.log[1:]
	}
	if st.idle() && len(st.log) == 0 {
		st.log = nil
		st.stripEnds()
	}
	if st.idle() && unixMs >= st.tip.d.Mark.ForgetMs {
		st.endEpoch()
	}
	if st.tip.d == nil && st.keys == nil {
		b.stream = nil
	}
}

// idle reports whether the epoch's latest delivery has left the entries.
func (st *stream) idle() bool { return st.tip.d != nil && st.tip.stamp == st.base.stamp }

// stripEnds releases the messages of tip and base, of which only the marks are needed.
func (st *stream) stripEnds() {
	for _, r := range [...]*streamRecord{&st.tip, &st.base} {
		if r.d != nil && !r.d.IsEmpty() {
			r.d = r.d.Light()
		}
	}
}

// forget deletes messages. Their offsets stay used. st may be nil.
func (st *stream) forget(f *Forgotten) {
	if st == nil {
		return
	}
	for i := range st.log {
		r := &st.log[i]
		d := r.delivery()
		if left := f.from(d); left != d {
			r.kept, r.packed, r.size = left, "", uint32(DeliverySize(left))
		}
	}
	st.setLog(slices.DeleteFunc(st.log, func(r logRecord) bool { return r.packed == "" && r.kept.IsEmpty() }))
	st.stripEnds()
}

// retained yields, in order, the records after a stamp that a replica needs in addition to the entries.
func (b *buffer) retained(after serial.Stamp) iter.Seq[*frame.Delivery] {
	return func(yield func(*frame.Delivery) bool) {
		st := b.stream
		if st == nil {
			return
		}
		lists := [...]struct {
			part    frame.Retained
			records []streamRecord
		}{{frame.RetainedKey, st.keys}, {frame.RetainedState, []streamRecord{st.base}}}
		for {
			var next streamRecord
			var parts frame.Retained
			if i := logAfter(st.log, after); i < len(st.log) {
				next, parts = streamRecord{st.log[i].delivery(), st.log[i].stamp}, frame.RetainedMessages
			}
			for _, l := range lists {
				switch i := firstAfter(l.records, after); {
				case i == len(l.records):
				case parts == 0 || l.records[i].stamp.Less(next.stamp):
					next, parts = l.records[i], l.part
				case l.records[i].stamp == next.stamp:
					parts |= l.part
				}
			}
			if parts == 0 || len(b.entries) > 0 && !next.stamp.Less(b.entries[0].stamp) {
				return
			}
			if parts&frame.RetainedMessages == 0 {
				next.d = next.d.Light()
			}
			if after = next.stamp; !yield(withRetained(next.d, parts)) {
				return
			}
		}
	}
}

// withRetained returns a copy of a delivery whose mark has the given parts.
func withRetained(d *frame.Delivery, parts frame.Retained) *frame.Delivery {
	c, mark := *d, *d.Mark
	mark.Retained, c.Mark = parts, &mark
	return &c
}

// IsRetained reports whether a delivery in a replica's backlog carries only stream state that is older than the retention.
func IsRetained(d *frame.Delivery) bool { return d.Mark != nil && d.Mark.Retained != 0 }
