package meter

import (
	"slices"
	"strings"
)

// intervalWriter turns closed intervals into packs, and keeps them until they are committed.
type intervalWriter struct {
	term      uint64
	retention Retention
	packer    packer

	pending []Put
	minutes []Entry               // those of apps that are in pending
	orphans map[interval]struct{} // see FindOrphans
}

// ended queues a closed interval of a series.
func (q *intervalWriter) ended(name string, d *closed) {
	if d.unit == Minute && strings.HasPrefix(name, AppSeries("")) {
		q.minutes = append(q.minutes, Entry{Series: name, Unit: Minute, StartMs: d.start, Row: d.row})
	}
	if d.quarter {
		name = quarterPrefix + name
	}
	q.queue(interval{name, packed{d.unit, d.start}}, &d.row)
}

// queue adds the row of an interval to the next batch.
func (q *intervalWriter) queue(i interval, row *Row) {
	delete(q.orphans, i)
	q.packer.take(i, row)
}

func (q *intervalWriter) expiry(u Unit, start int64) int64 {
	return start + q.retention[u].Milliseconds()
}

// addDue begins a batch. Closed intervals come first, because they must be committed before the state that omits them.
func (q *intervalWriter) addDue(b *Batch) {
	b.Puts, b.Rows, b.Minutes = slices.Clone(q.pending), len(q.pending), slices.Clone(q.minutes)
}

func (q *intervalWriter) wrote(b *Batch) {
	q.pending, q.minutes = slices.Delete(q.pending, 0, b.Rows), slices.Delete(q.minutes, 0, len(b.Minutes))
}
