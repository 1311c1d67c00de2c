package meter

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// rowOverhead is roughly what a row of the log takes in memory besides its key and value.
const rowOverhead = 200

// Window is the set of rows and packs that one compaction replaces with blocks.
type Window struct {
	unit  Unit
	start int64
	// Rows and Packs are of TableRows and TablePacks. Delete them once all blocks are committed.
	Rows, Packs []Stored
}

// ClosedWindows groups the rows of TableRows and TablePacks by window, and returns the windows that have ended, oldest first. It also
// returns the memory that all the rows take.
//
// A row that arrives late is compacted into a further block of its window. A compaction that is interrupted is repeated, and queries
// ignore the duplicates.
func ClosedWindows(rows, packs []Stored, nowMs int64) (windows []*Window, memory int) {
	byStart := map[packed]*Window{}
	window := func(u Unit, start int64, row Stored) *Window {
		memory += len(row.Key) + len(row.Value) + rowOverhead
		at := packed{u, start - start%windowMs[u]}
		if lastEnd := u.End(u.Start(at.start + windowMs[u] - 1)); nowMs < lastEnd+writeEvery {
			return new(Window)
		}
		if byStart[at] == nil {
			byStart[at] = &Window{unit: u, start: at.start}
		}
		return byStart[at]
	}
	for _, row := range rows {
		group, start, term, ok := parseRowKey(row.Key)
		if u := bytes.IndexByte(unitLetters[:], row.Key[0]); ok && u >= 0 && len(group) > 2 && term != fixtureTerm {
			w := window(Unit(u), start, row)
			w.Rows = append(w.Rows, row)
		}
	}
	for _, row := range packs {
		if u, p, ok := parsePackKey(row.Key); ok {
			w := window(u, p.start, row)
			w.Packs = append(w.Packs, row)
		}
	}
	return slices.SortedFunc(maps.Values(byStart), func(a, b *Window) int {
		return cmp.Or(cmp.Compare(a.start, b.start), cmp.Compare(a.unit, b.unit))
	}), memory
}

// each calls yield for every interval in the window.
func (w *Window) each(yield func(record)) error {
	for _, row := range w.Rows {
		group, start, term, _ := parseRowKey(row.Key)
		_, series, _ := strings.Cut(group, "/")
		yield(record{[]byte(series), past{start, term, row.Value}})
	}
	for _, row := range w.Packs {
		_, p, _ := parsePackKey(row.Key)
		p.value = row.Value
		if err := eachPacked(p, yield); err != nil {
			return err
		}
	}
	return nil
}

// eachPacked calls yield for each series in a pack.
func eachPacked(pack past, yield func(record)) error {
	r := newReader(pack.value)
	r.Uvarint()
	r.Uvarint()
	for len(r.Rest) > 0 {
		series := r.bytes()
		if pack.value = r.bytes(); r.err() == nil {
			yield(record{series, pack})
		}
	}
	return r.err()
}

// Blocks returns the rows of TableBlocks that replace the window. serial returns a number that this term has not used. A block is kept
// until the retention of its last interval ends.
func (w *Window) Blocks(term uint64, retention Retention, serial func() uint64) ([]Put, error) {
	size, count, last := 0, 0, w.start
	if err := w.each(func(r record) {
		size, count, last, term = size+len(r.value)+4, count+1, max(last, r.start), max(term, r.term)
	}); err != nil {
		return nil, err
	}
	buckets := make([][]record, size/blockBytes+1)
	for i := range buckets {
		buckets[i] = make([]record, 0, count/len(buckets)*9/8)
	}
	_ = w.each(func(r record) { // it has succeeded above
		i := xxhash.Sum64(r.series) % uint64(len(buckets))
		buckets[i] = append(buckets[i], r)
	})
	key := blockKey{unit: w.unit, window: w.start, term: term, buckets: len(buckets), expireMs: last + retention[w.unit].Milliseconds()}
	var puts []Put
	var encoded []byte
	finish := func() {
		if len(encoded) > 0 {
			key.serial = serial()
			puts = append(puts, Put{Table: TableBlocks, Key: key.String(), Value: compressBlock(encoded), ExpireMs: key.expireMs})
			encoded = encoded[:0]
		}
	}
	for bucket, records := range buckets {
		key.bucket = bucket
		slices.SortFunc(records, func(a, b record) int {
			if bySeries := bytes.Compare(a.series, b.series); bySeries != 0 {
				return bySeries
			}
			return cmp.Compare(a.start, b.start)
		})
		for i := range records {
			if len(encoded) > blockBytesMax {
				finish()
			}
			encoded = appendRecord(encoded, &records[i], w.start, len(encoded) > 0 && bytes.Equal(records[i].series, records[i-1].series))
		}
		finish()
	}
	return puts, nil
}
