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
	unit   Unit
	start  int64
	memory int // of Rows and Packs
	// Rows and Packs are of TableRows and TablePacks. Delete them once all blocks are committed.
	Rows, Packs []Stored
}

// ClosedWindows groups the rows of TableRows and TablePacks by window, and returns the windows that have ended, oldest first. It also
// returns the memory that all the rows take.
//
// A row that arrives late is compacted into a further block of its window. A compaction that is interrupted is repeated, and queries
// ignore the duplicates.
func ClosedWindows(rows, packs []Stored, nowMs int64) (windows []*Window, memory int) {
	return groupByWindow(rows, packs, func(u Unit, start int64) bool { return windowClosed(u, start, nowMs) })
}

func windowClosed(u Unit, start, nowMs int64) bool {
	last := u.Start(start - start%windowMs[u] + windowMs[u] - 1)
	return u.End(last)+writeEvery <= nowMs
}

// earlyBytesMin is the least that is worth compacting before its window has ended. Each such compaction adds a block to every query.
const earlyBytesMin = 1 << 20

// EarlyWindows returns the intervals that have ended in windows that have not. It takes the largest windows, until the others fit into the
// given memory.
func EarlyWindows(rows, packs []Stored, nowMs int64, memory int) []*Window {
	windows, _ := groupByWindow(rows, packs, func(u Unit, start int64) bool {
		return u.End(start)+writeEvery <= nowMs && !windowClosed(u, start, nowMs)
	})
	slices.SortFunc(windows, func(a, b *Window) int { return cmp.Compare(a.memory, b.memory) })
	for len(windows) > 0 && windows[0].memory <= max(memory, earlyBytesMin) {
		memory, windows = memory-windows[0].memory, windows[1:]
	}
	return windows
}

// groupByWindow returns the selected intervals by window, oldest first, and the memory of all rows.
func groupByWindow(rows, packs []Stored, selects func(u Unit, start int64) bool) (windows []*Window, memory int) {
	byStart := map[packed]*Window{}
	window := func(u Unit, start int64, row Stored) *Window {
		size := len(row.Key) + len(row.Value) + rowOverhead
		memory += size
		if !selects(u, start) {
			return nil
		}
		at := packed{u, start - start%windowMs[u]}
		if byStart[at] == nil {
			byStart[at] = &Window{unit: u, start: at.start}
		}
		byStart[at].memory += size
		return byStart[at]
	}
	for _, row := range rows {
		group, start, term, ok := parseRowKey(row.Key)
		if u := bytes.IndexByte(unitLetters[:], row.Key[0]); ok && u >= 0 && len(group) > 2 && term != fixtureTerm {
			if w := window(Unit(u), start, row); w != nil {
				w.Rows = append(w.Rows, row)
			}
		}
	}
	for _, row := range packs {
		if u, p, ok := parsePackKey(row.Key); ok {
			if w := window(u, p.start, row); w != nil {
				w.Packs = append(w.Packs, row)
			}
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
	key := blockKey{unit: w.unit, window: w.start, term: term}
	var quarters, others []record
	if err := w.each(func(r record) {
		key.term, key.expireMs = max(key.term, r.term), max(key.expireMs, r.start+retention[w.unit].Milliseconds())
		if bytes.HasPrefix(r.series, []byte(quarterPrefix)) {
			quarters = append(quarters, r)
		} else {
			others = append(others, r)
		}
	}); err != nil {
		return nil, err
	}
	if w.unit != Hour {
		return encodeBlocks(key, others, serial), nil
	}
	// Quarter hours are 80% of the records, and few queries need them.
	return slices.Concat(
		encodeBlocks(key, others, func() uint64 { return serial() | noQuarters }),
		encodeBlocks(key, quarters, func() uint64 { return serial() | onlyQuarters }),
	), nil
}

// encodeBlocks spreads records over hash buckets, and completes the key for each block.
func encodeBlocks(key blockKey, all []record, serial func() uint64) []Put {
	size := 0
	for i := range all {
		size += len(all[i].value) + 4
	}
	key.buckets = size/blockBytes + 1
	buckets := make([][]*record, key.buckets)
	for i := range all {
		bucket := xxhash.Sum64(all[i].series) % uint64(len(buckets))
		buckets[bucket] = append(buckets[bucket], &all[i])
	}
	var puts []Put
	var encoded []byte
	finish := func() {
		if len(encoded) > 0 {
			key.serial = serial()
			puts = append(puts, Put{Table: TableBlocks, Key: key.String(), Value: CompressBlock(encoded), ExpireMs: key.expireMs})
			encoded = encoded[:0]
		}
	}
	for bucket, records := range buckets {
		key.bucket = bucket
		slices.SortFunc(records, func(a, b *record) int {
			if bySeries := bytes.Compare(a.series, b.series); bySeries != 0 {
				return bySeries
			}
			return cmp.Compare(a.start, b.start)
		})
		for i := range records {
			if len(encoded) > blockBytesMax {
				finish()
			}
			encoded = appendRecord(encoded, records[i], key.window, len(encoded) > 0 && bytes.Equal(records[i].series, records[i-1].series))
		}
		finish()
	}
	return puts
}
