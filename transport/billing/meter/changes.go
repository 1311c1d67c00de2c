package meter

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// A chunk's state is committed in three rows of TableState, so that little is written often:
//
//   - The checkpoint has all series in full. It is written when a minute ends, unless most series are dormant.
//   - The delta has what has changed since the checkpoint. It is written every writeEvery.
//   - The peaks have the extremes of the minute that were reached since then. They are written immediately.
//
// The delta and the peaks begin with the hash of the row that they extend, and are ignored once that row has been replaced. They
// refer to series by position in the checkpoint.
const (
	deltaSuffix = "+delta"
	peaksSuffix = "+peaks"
)

// rowKind is one of the three rows. A later kind includes what the earlier ones would have.
type rowKind int

const (
	peaksRow rowKind = iota + 1
	deltaRow
	checkpointRow
)

// appendHeader begins a row that extends the one with a hash. It has the complement of that hash, and the number of counters.
func appendHeader(dst []byte, hash uint64) []byte {
	return binary.AppendUvarint(binary.LittleEndian.AppendUint64(dst, ^hash), uint64(numCounters))
}

// appendMinuteComposition follows the differences of a series. It encodes 0 if the extended row has the same composition, and otherwise
// 1 and the new one.
func appendMinuteComposition(dst []byte, composition, extended string) []byte {
	if composition == extended {
		return append(dst, 0)
	}
	return appendString(append(dst, 1), composition)
}

// chunkLog is what a Meter knows about the committed rows of a chunk.
type chunkLog struct {
	checkpoint uint64    // hash of that row
	head       uint64    // hash of the delta, or of the checkpoint if it is newer
	order      []*series // of the checkpoint, followed by those that were created since
	needs      rowKind   // the least that the next write must be
	unsure     bool      // a checkpoint or a delta may or may not be committed
	extended   bool      // a delta or peaks may exist
	closed     bool      // a series has closed a minute since the last delta or checkpoint
	deltaBytes int       // of all deltas since the checkpoint
}

// seriesLog is what a Meter knows about a series in those rows.
type seriesLog struct {
	base    []byte // its numbers at the checkpoint, as uvarints; nil if it is not in the checkpoint
	changed bool   // since the checkpoint
	peaked  bool   // since the head

	baseComposition, headComposition string // of its minute, at the checkpoint and at the head
}

// explain sets the composition of the running minute.
func (s *series) explain(composition string) {
	s.now[Minute].composition = composition
	s.touch(true, peaksRow)
}

// touch marks a series as changed. needs is the least row that can hold the change.
func (s *series) touch(urgent bool, needs rowKind) {
	s.log.changed, s.log.peaked = true, s.log.peaked || urgent
	s.chunk.touch(urgent, needs)
}

// rewrite marks a change that differences cannot express, so that deltas contain the whole series until the next checkpoint.
func (s *series) rewrite(urgent bool) {
	s.log.base = s.log.base[:0]
	s.touch(urgent, deltaRow)
}

// gaugeFields are the fields of a series that a new extreme changes.
func (s *series) gaugeFields() [8]*int64 {
	r := &s.now[Minute]
	return [...]*int64{
		&s.last.Channels, &s.last.Connections, &r.Channels.Min, &r.Channels.Peak, &r.Connections.Min, &r.Connections.Peak,
		&r.ChannelsPeakAt, &r.ConnectionsPeakAt,
	}
}

func (s *series) timeFields() [4]*int64 {
	r := &s.now[Minute]
	return [...]*int64{&s.atMs, &r.Samples, &r.Channels.Area, &r.Connections.Area}
}

// numbers appends all fields of a series that can change within a minute. The gauge fields come first. Those that advance with the
// clock are relative to it, so that they do not differ from the checkpoint.
func (s *series) numbers(dst []uint64, counters int) []uint64 {
	for _, field := range s.gaugeFields() {
		dst = append(dst, uint64(*field))
	}
	for _, field := range s.timeFields() {
		dst = append(dst, uint64(*field))
	}
	dst = append(append(dst, uint64(s.now[Minute].Ms-s.atMs)), s.now[Minute].Counters[:counters]...)
	for i := range s.boots {
		dst = append(append(dst, uint64(s.boots[i].seenMs-s.atMs)), s.boots[i].counted[:counters]...)
	}
	return dst
}

// setNumbers is the inverse of numbers.
func (s *series) setNumbers(numbers []uint64, counters int) {
	for _, field := range s.gaugeFields() {
		*field, numbers = int64(numbers[0]), numbers[1:]
	}
	for _, field := range s.timeFields() {
		*field, numbers = int64(numbers[0]), numbers[1:]
	}
	s.now[Minute].Ms = int64(numbers[0]) + s.atMs
	numbers = numbers[1+copy(s.now[Minute].Counters[:counters], numbers[1:]):]
	for i := range s.boots {
		s.boots[i].seenMs = int64(numbers[0]) + s.atMs
		numbers = numbers[1+copy(s.boots[i].counted[:counters], numbers[1:]):]
	}
}

// appendCheckpoint encodes all series, and prepares the rows that extend it.
func (c *chunk) appendCheckpoint(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, chunkVersion)
	dst = binary.AppendUvarint(dst, uint64(len(c.series)))
	clear(c.log.order)
	c.log.order = c.log.order[:0]
	var numbers []uint64
	for name, s := range c.series {
		dst = s.append(appendString(dst, name))
		c.log.order, numbers = append(c.log.order, s), s.numbers(numbers[:0], int(numCounters))
		s.log = seriesLog{base: s.log.base[:0], baseComposition: s.now[Minute].composition, headComposition: s.now[Minute].composition}
		for _, n := range numbers {
			s.log.base = binary.AppendUvarint(s.log.base, n)
		}
	}
	c.log.checkpoint = xxhash.Sum64(dst)
	c.log.head = c.log.checkpoint
	return dst
}

// subtractBase turns the numbers of a series into differences from the checkpoint. It returns false if they do not correspond, because
// the series or one of its boots is new.
func (s *series) subtractBase(numbers []uint64) bool {
	base := s.log.base
	for i := range numbers {
		n, size := binary.Uvarint(base)
		if size == 0 {
			return false
		}
		numbers[i], base = numbers[i]-n, base[size:]
	}
	return true
}

// appendDelta encodes the series that have changed since the checkpoint. Each is its distance from the previous one and its
// differences, or else 0, its name and the whole series.
func (c *chunk) appendDelta(dst []byte) []byte {
	dst = appendHeader(dst, c.log.checkpoint)
	var numbers []uint64
	previous := -1
	for i, s := range c.log.order {
		if s.log.peaked = false; !s.log.changed {
			continue
		}
		s.log.headComposition = s.now[Minute].composition
		numbers = s.numbers(numbers[:0], int(numCounters))
		if s.subtractBase(numbers) {
			dst, previous = appendDifferences(binary.AppendUvarint(dst, uint64(i-previous)), numbers), i
			dst = appendMinuteComposition(dst, s.now[Minute].composition, s.log.baseComposition)
		} else {
			dst = s.append(appendString(append(dst, 0), s.name))
		}
	}
	c.log.head = xxhash.Sum64(dst)
	return dst
}

// appendDifferences encodes numbers of which most are zero, as runs: the length of the run, the zeros before it, and its varints. A
// length of 0 ends the list.
func appendDifferences(dst []byte, numbers []uint64) []byte {
	for start, end := 0, 0; start < len(numbers); start++ {
		if numbers[start] == 0 {
			continue
		}
		zeros := start - end
		for end = start; end < len(numbers) && numbers[end] != 0; {
			end++
		}
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(end-start)), uint64(zeros))
		for _, n := range numbers[start:end] {
			dst = binary.AppendVarint(dst, int64(n))
		}
		start = end
	}
	return append(dst, 0)
}

// addDifferences reads what appendDifferences has written, and adds it to numbers.
func (r *reader) addDifferences(numbers []uint64) {
	for n := r.count(1); n > 0 && r.Err == nil; n = r.count(1) {
		zeros := r.Uvarint()
		if zeros > uint64(len(numbers)) || n > len(numbers)-int(zeros) {
			r.Fail(errBad)
			return
		}
		for i := range n {
			numbers[int(zeros)+i] += uint64(r.Varint())
		}
		numbers = numbers[int(zeros)+n:]
	}
}

// appendPeaks encodes the gauge fields of the series with a new extreme, as differences from the checkpoint. It returns nil if one of
// these series is not in the checkpoint.
func (c *chunk) appendPeaks(dst []byte) []byte {
	dst = appendHeader(dst, c.log.head)
	previous := -1
	for i, s := range c.log.order {
		if !s.log.peaked {
			continue
		}
		var numbers [8]uint64
		for j, field := range s.gaugeFields() {
			numbers[j] = uint64(*field)
		}
		if !s.subtractBase(numbers[:]) {
			return nil
		}
		dst, previous = appendDifferences(binary.AppendUvarint(dst, uint64(i-previous)), numbers[:]), i
		dst = appendMinuteComposition(dst, s.now[Minute].composition, s.log.headComposition)
	}
	return dst
}

// encode returns the smallest row that holds at least what kind does.
func (c *chunk) encode(kind rowKind) (value []byte, _ rowKind) {
	if kind = max(kind, c.log.needs); c.log.unsure || len(c.log.order) == 0 {
		kind = checkpointRow
	}
	if kind == peaksRow {
		if value = c.appendPeaks(nil); value != nil {
			c.log.extended = true
			return value, peaksRow
		}
	}
	closed := c.log.closed
	c.log.needs, c.log.unsure, c.log.closed = 0, true, false
	if kind <= deltaRow {
		value = c.appendDelta(nil)
		// A checkpoint costs all series, so it waits until the deltas would have cost as much by the end of this minute.
		checkpointDue := closed && c.log.deltaBytes+len(value)*minuteMs/writeEvery >= c.bytes
		if len(value) < min(c.bytes, rowMax) && !checkpointDue {
			c.log.extended, c.log.deltaBytes = true, c.log.deltaBytes+len(value)
			return value, deltaRow
		}
	}
	c.log.deltaBytes = 0
	value = c.appendCheckpoint(make([]byte, 0, c.bytes+c.bytes/16))
	c.bytes = len(value)
	return value, checkpointRow
}

func (k rowKind) suffix() string {
	return [...]string{peaksRow: peaksSuffix, deltaRow: deltaSuffix, checkpointRow: ""}[k]
}

const chunkVersion = 1
