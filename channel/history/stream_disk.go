package history

import (
	"cmp"
	"errors"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// StoredStream is the end of a channel's stream as read from disk.
type StoredStream struct {
	records  []streamRecord // of one epoch, oldest first
	conflict bool           // two records have the same offset, so one of them was never acknowledged
	complete bool           // the disk is known to have every acknowledged delivery after the last record
}

// StreamNeedsDisk reports whether a persisted channel that has just been activated must read its stream from disk.
func (l *Log) StreamNeedsDisk(env *Env) bool {
	if st := l.stream(); st.trusted() {
		m := st.tip.d.Mark
		v := streamView{floor: env.floor(m), top: m.Top, log: st.log}
		return env.HasStream() && !v.hasAllAfter(v.floor)
	}
	return env.HasStream()
}

// errCoverageChanged makes the caller of ReadStream read again.
var errCoverageChanged = errors.New("a node with stored messages came or went during the read")

// ReadStream reads the latest epoch backwards, as far as its messages and idempotency keys are still needed. completeSince is
// Archive.CompleteSince of the channel's partition, and before is its result from before ReadRecent. Both reads must cover the same disks,
// or the stream could continue without a publish that only one of them has.
func ReadStream(archive Source, c frame.Position, before serial.Stamp, completeSince func() serial.Stamp, of *Config, unixMs int64) (*StoredStream, error) {
	r, stored, bytes := newReader(archive, c, serial.Stamp{}), &StoredStream{}, 0
	span := StoredRange{After: serial.Point(unixMs - of.epochLifetime().Milliseconds()), Backwards: true, Complete: true}
	retries := map[retryKey]bool{}
	err := archive.Read(c, span, func(at serial.Stamp, data []byte) bool {
		if frame.IsPresence(data) || frame.IsChange(data) {
			return true
		}
		d := r.decode(data)
		if d == nil || !hasState(d) {
			return d != nil && !unnumbered(d)
		}
		if n := len(stored.records); n > 0 {
			tip, next := stored.records[0].d, stored.records[n-1].d
			if d.Epoch != tip.Epoch {
				return false
			}
			if d.Mark.Top > topBefore(next) && retries[retryKeyOf(d)] {
				return true // only a former owner stored this publish, and its successor numbered the retry
			}
			stored.conflict = d.Mark.Top > topBefore(next)
			removed := d.Mark.Top <= tip.Mark.Floor || unixMs >= tip.Mark.ExpiresMs
			if stored.conflict || removed && unixMs >= d.TimeMs+keyLifetime.Milliseconds() {
				return false
			}
		}
		stored.records = append(stored.records, streamRecord{d, at})
		if id := retryKeyOf(d); id.id != "" {
			retries[id] = true
		}
		bytes += DeliverySize(d)
		return bytes < streamBytes
	})
	switch since := completeSince(); {
	case (before == serial.Stamp{}) != (since == serial.Stamp{}):
		err = cmp.Or(err, errCoverageChanged)
	case len(stored.records) > 0 && !since.IsZero():
		tip := stored.records[0]
		stored.complete = tip.d.Mark.Durable && !tip.stamp.Less(since)
	}
	slices.Reverse(stored.records)
	return stored, cmp.Or(r.err, err)
}

// mergeStream rebuilds the stream after the entries have been loaded from disk. inherited is the stream that the channel had before, and
// stored is nil if the disk was not needed.
func (l *Log) mergeStream(inherited *stream, stored *StoredStream) {
	if l.buf == nil {
		if stored == nil || len(stored.records) == 0 {
			return
		}
		l.buf = &buffer{first: 1}
	}
	b, trusted := l.buf, inherited.trusted()
	switch b.stream = inherited; {
	case stored == nil:
	case trusted:
		inherited.prepend(stored)
	default:
		b.stream = nil
		for _, r := range stored.records {
			if len(b.entries) == 0 || r.stamp.Less(b.entries[0].stamp) {
				b.restore(r, frame.RetainedMessages|frame.RetainedKey)
			}
		}
	}
	var tip serial.Stamp
	if trusted {
		tip = inherited.tip.stamp
	}
	for i := range b.entries {
		b.observe(streamRecord{b.entries[i].delivery(), b.entries[i].stamp})
	}
	switch st := b.stream; {
	case st == nil:
	case trusted && st.tip.stamp != tip: // only this disk has the later offsets, so the next owner could assign them again
		st.suspect = true
	case !trusted && (stored == nil || stored.conflict || !stored.complete):
		st.suspect = true
	}
}

// prepend adds the older messages that the disk has and memory lacks.
func (st *stream) prepend(stored *StoredStream) {
	first := st.tip.d.Mark.Top + 1
	if len(st.log) > 0 {
		first = st.log[0].offset()
	}
	var older []logRecord
	for _, r := range stored.records {
		if r.d.Epoch == st.tip.d.Epoch && r.d.Offset > 0 && !r.d.IsEmpty() && r.d.Mark.Top < first {
			older = append(older, newLogRecord(r))
			packLast(older)
		}
	}
	if n := len(older); n > 0 && !stored.conflict {
		st.setLog(append(older, st.log...))
	}
}
