package events

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"innkeeper/transport/dispatch"
)

// A rule with dispatch.Rule.Members has one queue, which keeps each channel's state and member events in order. What it stores is that of two
// rules: each part has a cursor and a parked row. Either part can therefore continue alone, when the webhook stops asking for the other.

func isMemberEvent(e *dispatch.Event) bool {
	return e.Kind == dispatch.MemberAdded || e.Kind == dispatch.MemberRemoved
}

// openMembers returns the cursor of the rule's member events, which it creates if there is none.
func (d *driver) openMembers(from origin) (cursor uint64, created bool, err error) {
	members, after := d.Rule.MemberPart(), d.Rule.Members.After
	if from.after > d.Rule.After { // an earlier session has got that far
		after = from.after
	}
	cursor, created, _, err = d.findCursor(members, origin{after: after, current: from.current})
	if !from.replayed {
		d.stateAfter, d.membersAfter = d.Rule.After, members.After
	}
	return cursor, created, err
}

// precedesItsPart reports whether an event is older than the part of the rule that would send it. The queue begins at the lower cursor.
func (d *driver) precedesItsPart(e *dispatch.Event) bool {
	if isMemberEvent(e) {
		return e.Seq <= d.membersAfter
	}
	return e.Seq <= d.stateAfter
}

// loadParked returns the parked channels of all parts. A row that is left over from a deleted rule is discarded.
func (d *driver) loadParked() (all []*parkedChannel, err error) {
	for i := range d.rows {
		row := &d.rows[i]
		channels, unreadable := row.load(d.Rule.App)
		if row.leftOver {
			d.queue.parking.dirty = d.queue.parking.dirty || row.saved != nil
			continue
		}
		all, err = joinParked(all, channels), errors.Join(err, unreadable)
	}
	return all, err
}

// joinParked adds the channels of a second row.
func joinParked(all, more []*parkedChannel) []*parkedChannel {
	first := all
	for _, p := range more {
		i := slices.IndexFunc(first, func(other *parkedChannel) bool { return other.name == p.name })
		if i < 0 {
			all = append(all, p)
			continue
		}
		joined := all[i]
		skipped := slices.Concat(joined.events[:joined.skipped], p.events[:p.skipped])
		joined.events = slices.SortedFunc(slices.Values(slices.Concat(joined.events, p.events)), bySeq)
		joined.skipped = 0
		for joined.skipped < len(joined.events) && slices.Contains(skipped, joined.events[joined.skipped]) {
			joined.skipped++
		}
	}
	return all
}

// encodeParked returns the parked row of each part.
func (d *driver) encodeParked() [][]byte {
	if d.Rule.Members == nil {
		return [][]byte{d.queue.parking.encode()}
	}
	return [][]byte{d.queue.parking.encodePart(false), d.queue.parking.encodePart(true)}
}

// encodePart is encode for either the member events or the others.
func (k *parking) encodePart(members bool) []byte {
	row := []byte{parkedVersion}
	for _, c := range k.channels {
		part := parkedChannel{name: c.parked.name, sinceMs: c.parked.sinceMs}
		for i, e := range c.parked.events {
			if isMemberEvent(&e) != members {
				continue
			}
			part.events = append(part.events, e)
			if i < c.parked.skipped {
				part.skipped++
			}
		}
		row = part.appendTo(row)
	}
	if bytes.Equal(row, []byte{parkedVersion}) {
		return nil
	}
	return row
}

// commitParts saves the parked row of each part, unless values is nil, and then moves its cursor. The rule's own cursor moves last, because
// others judge its progress by that.
func (d *driver) commitParts(ctx context.Context, values [][]byte, seq uint64) error {
	for i := range slices.Backward(d.rows) {
		row := &d.rows[i]
		var value []byte
		if values != nil {
			value = values[i]
		}
		if err := row.save(ctx, value, values != nil); err != nil {
			return err
		}
		if err := d.config.Log.SetCursor(ctx, row.key, seq); err != nil {
			return err
		}
	}
	return nil
}
