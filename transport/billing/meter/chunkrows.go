// This file reads the state of a chunk in the formats of all releases.

package meter

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// plainCounters is the number of counters in the changes that were stored at feature levels 5 and 6. Those rows begin with the hash itself,
// and have no compositions.
const plainCounters = 21

// chunkRows are the committed rows of a chunk. Those that do not exist are nil.
type chunkRows struct{ checkpoint, delta, peaks []byte }

// changeReader reads the body of a delta or peaks row.
type changeReader struct {
	reader
	explained bool
	counters  int
	numbers   []uint64 // reused
}

// extends returns a reader for a row, which is empty unless the row extends the given one.
func extends(row, extended []byte) (r changeReader, ok bool) {
	if len(row) < 8 {
		return r, false
	}
	hash := xxhash.Sum64(extended)
	switch binary.LittleEndian.Uint64(row) {
	case hash:
		return changeReader{reader: newReader(row[8:]), counters: plainCounters}, true
	case ^hash:
		r = changeReader{reader: newReader(row[8:]), explained: true}
		if n := r.Uvarint(); n <= uint64(numCounters) {
			r.counters = int(n)
		} else {
			r.Fail(errBad)
		}
		return r, true
	}
	return r, false
}

// changes returns readers for the rows that extend the checkpoint. Both hold differences from it, so read the peaks before the delta is
// applied, and apply them afterwards.
func (rows chunkRows) changes() (delta, peaks changeReader) {
	head := rows.checkpoint
	delta, ok := extends(rows.delta, head)
	if ok {
		head = rows.delta
	}
	peaks, _ = extends(rows.peaks, head)
	return delta, peaks
}

func (r *changeReader) more() bool { return len(r.Rest) > 0 && r.Err == nil }

// composition is the inverse of appendMinuteComposition.
func (r *changeReader) composition() (encoded []byte, changed bool) {
	if !r.explained || r.Uvarint() == 0 {
		return nil, false
	}
	return r.bytes(), true
}

func (r *changeReader) skipChange() {
	r.skipDifferences()
	r.composition()
}

// applyDelta adds the next change of a delta to a series of the checkpoint.
func (r *changeReader) applyDelta(s *series) {
	r.numbers = s.numbers(r.numbers[:0], r.counters)
	r.addDifferences(r.numbers)
	s.setNumbers(r.numbers, r.counters)
	if composition, changed := r.composition(); changed {
		s.now[Minute].composition = string(composition)
	}
}

// extremes is what a peaks row has for one series.
type extremes struct {
	gauges      [8]uint64 // see gaugeFields
	composition []byte
	explained   bool
}

// extremes reads the next change of a peaks row, for a series of the checkpoint.
func (r *changeReader) extremes(s *series) *extremes {
	e := new(extremes)
	for i, field := range s.gaugeFields() {
		e.gauges[i] = uint64(*field)
	}
	r.addDifferences(e.gauges[:])
	e.composition, e.explained = r.composition()
	return e
}

func (e *extremes) applyTo(s *series) {
	for i, field := range s.gaugeFields() {
		*field = int64(e.gauges[i])
	}
	if e.explained {
		s.now[Minute].composition = string(e.composition)
	}
}

// decode returns the series of a chunk by name.
func (rows chunkRows) decode() (map[string]*series, error) {
	order, err := decodeCheckpoint(rows.checkpoint)
	if err != nil {
		return nil, err
	}
	list := make(map[string]*series, len(order))
	for _, s := range order {
		list[s.name] = s
	}
	delta, peaks := rows.changes()
	reached := map[string]*extremes{}
	for rest := order; peaks.more(); {
		if s := peaks.skip(&rest, peaks.Uvarint()); s != nil {
			reached[s.name] = peaks.extremes(s)
		}
	}
	for rest := order; delta.more(); {
		if distance := delta.Uvarint(); distance == 0 {
			name := delta.Text()
			list[name] = delta.series()
		} else if s := delta.skip(&rest, distance); s != nil {
			delta.applyDelta(s)
		}
	}
	if delta.Err != nil || peaks.Err != nil {
		return nil, fmt.Errorf("changes: %w", errBad)
	}
	for name, e := range reached {
		e.applyTo(list[name])
	}
	return list, nil
}

// find is decode for one series. It returns nil if the chunk does not have it.
func (rows chunkRows) find(name string) (s *series, err error) {
	checkpoint := newReader(rows.checkpoint)
	checkpoint.version(chunkVersion)
	var position uint64 // from 1
	for i := range checkpoint.count(8) {
		if string(checkpoint.bytes()) == name {
			s, position = checkpoint.series(), uint64(i+1)
			break
		}
		checkpoint.skipSeries()
	}
	delta, peaks := rows.changes()
	var reached *extremes
	for at := uint64(0); peaks.more(); {
		at += peaks.Uvarint()
		if s != nil && at == position {
			reached = peaks.extremes(s)
		} else {
			peaks.skipChange()
		}
	}
	for at := uint64(0); delta.more(); {
		distance := delta.Uvarint()
		at += distance
		switch {
		case distance == 0 && string(delta.bytes()) == name:
			s = delta.series()
		case distance == 0:
			delta.skipSeries()
		case s != nil && at == position:
			delta.applyDelta(s)
		default:
			delta.skipChange()
		}
	}
	if checkpoint.Err != nil || delta.Err != nil || peaks.Err != nil {
		return nil, errBad
	}
	if reached != nil {
		reached.applyTo(s)
	}
	return s, nil
}

// skip removes n series from a list, and returns the last of them. It fails r and returns nil if there is no such series.
func (r *reader) skip(list *[]*series, n uint64) *series {
	if n == 0 || n > uint64(len(*list)) {
		r.Fail(errBad)
		return nil
	}
	s := (*list)[n-1]
	*list = (*list)[n:]
	return s
}

func decodeCheckpoint(b []byte) ([]*series, error) {
	r := newReader(b)
	r.version(chunkVersion)
	order := make([]*series, r.count(8))
	for i := range order {
		name := r.Text()
		order[i] = r.series()
		order[i].name = name
	}
	return order, r.end()
}
