package events

import (
	"context"
	"encoding/binary"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/wire"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
)

// DoubtsTable has one row for each rule with doubts. The key is the name of the rule's cursor.
//
// The row needs no feature level. A leader that ignores it only postpones the restatements, because the next reader updates the copies
// of events from the log.
const DoubtsTable = "doubts"

// The row is a version byte, a digest of the target's URL, the seq up to which the copies are current, and the doubts. Numbers are varints,
// and strings have a length prefix.
//
//	doubt: channel, user, kind, round, due time, 1 and the latest event as in a parked row, or 0 if that has the doubted state
const doubtsVersion = 1

// doubtsLifetime is when a row expires that no leader maintains.
const doubtsLifetime = 7 * 24 * time.Hour

// encodeDoubts returns the row, or nil if there are no doubts. Those that do not fit remain only in memory.
func (q *queue) encodeDoubts(url string, now, clusterNow time.Time) []byte {
	s := &q.doubts
	if len(s.byState) == 0 {
		return nil
	}
	for _, c := range q.parking.channels { // the cursor has passed these events, so a reader would not look for them
		for i := range c.stored() {
			s.observe(&c.stored()[i])
		}
	}
	row := binary.AppendUvarint(wire.AppendBytes([]byte{doubtsVersion}, target.Digest(url)), q.prefix.cursor())
	for _, d := range s.byState {
		longer := d.appendTo(row, clusterNow.Add(d.due.Sub(now)))
		if len(longer) > parkedBytesMax {
			s.full = true
			break
		}
		row = longer
	}
	return row
}

func (d *doubt) appendTo(dst []byte, due time.Time) []byte {
	dst = wire.AppendBytes(wire.AppendBytes(dst, d.channel), d.user)
	dst = binary.AppendUvarint(append(binary.AppendUvarint(dst, parkedKind(d.kind)), byte(d.round)), uint64(due.UnixMilli()))
	if !d.contradicted() {
		return append(dst, 0)
	}
	return appendParkedEvent(append(dst, 1), &d.latest, &dispatch.Event{})
}

// decodeDoubts returns the doubts of a row, and the seq up to which their events are current. There are none if the row is unreadable or
// concerns another target.
func decodeDoubts(row []byte, rule *dispatch.Rule, now, clusterNow time.Time) (s doubts, asOf uint64) {
	r := wire.Reader{Rest: row}
	if r.Byte() != doubtsVersion || r.Text() != target.Digest(rule.URL) {
		return doubts{}, 0
	}
	asOf = r.Uvarint()
	for len(r.Rest) > 0 && r.Err == nil {
		key := state{channel: r.Text(), user: r.Text()}
		key.kind, _ = readParkedKind(&r)
		round, remaining := int(r.Byte()), time.UnixMilli(int64(r.Uvarint())).Sub(clusterNow)
		var latest dispatch.Event
		if r.Byte() != 0 {
			latest = readParkedEvent(&r, rule.App, key.channel, &dispatch.Event{})
		}
		if d := s.insert(key, now.Add(min(remaining, restateGaps[len(restateGaps)-1]))); d != nil {
			d.round, d.latest = round, latest
		}
	}
	if r.Err != nil {
		return doubts{}, 0
	}
	return s, asOf
}

// loadDoubts continues the doubts of earlier sessions. If discard is set, the row describes a target or a log that no longer exists.
func (d *driver) loadDoubts(now time.Time, discard bool) {
	q := d.queue
	row, exists := d.config.row(DoubtsTable, d.Rule.Cursor())
	if !exists {
		return
	}
	var asOf uint64
	if !discard {
		q.doubts, asOf = decodeDoubts(row.Value, &d.Rule, now, d.config.Clock.Now())
	}
	q.doubts.dirty = len(q.doubts.byState) == 0
	var maybeInFlight []dispatch.Event
	for _, one := range q.doubts.byTime {
		if !now.Before(one.due) { // the predecessor may have begun a restatement
			maybeInFlight = append(maybeInFlight, dispatch.Event{Channel: one.channel, User: one.user, Kind: opposites[one.kind]})
		}
	}
	q.doubt(now, maybeInFlight...)
	d.refreshDoubts(asOf)
}

// refreshDoubts applies the events that the cursor has passed since the row was written.
func (d *driver) refreshDoubts(asOf uint64) {
	q := d.queue
	for after := asOf; after < q.committed && len(q.doubts.byState) > 0; {
		floor, _, events := d.config.Log.Read(d.Rule.App, after, readMax)
		if floor > after { // a lost event may have superseded any copy, and restating that would cause a wrong state
			for _, one := range q.doubts.byState {
				one.latest = dispatch.Event{}
			}
			after = floor
			continue
		}
		for i := range events {
			q.doubts.observe(&events[i])
		}
		if len(events) < readMax {
			return
		}
		after = events[len(events)-1].Seq
	}
}

// doubtsWrite returns a function that stores the current doubts, and that any goroutine may call.
func (d *driver) doubtsWrite() func(context.Context) error {
	q, store := d.queue, d.config.Parked
	dirty := q.doubts.dirty
	q.doubts.dirty = false
	if !dirty || store == nil {
		return func(context.Context) error { return nil }
	}
	clusterNow := d.config.Clock.Now()
	put := tables.Put{
		Table: DoubtsTable, Key: d.Rule.Cursor(), Value: q.encodeDoubts(d.Rule.URL, time.Now(), clusterNow),
		ExpireMs: clusterNow.Add(doubtsLifetime).UnixMilli(),
	}
	return func(ctx context.Context) (err error) {
		if put.Value == nil {
			_, err = store.Delete(ctx, put.Table, put.Key)
		} else {
			_, err = store.Put(ctx, put)
		}
		return err
	}
}
