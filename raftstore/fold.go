package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"

	"innkeeper/cluster/wire"
)

// CursorReach bounds how far ahead of its cursor a sink may be: who delivers events never sends one whose seq is above
// the committed cursor by more than this. So the log knows which events a sink cannot have seen. Part of the layout of
// the log: all nodes must agree.
const CursorReach = 1 << 14

// A fold is what is left of the events that the log gave up although a sink was behind: the same events, under their own
// ids and in their order, without the pairs (occupied and vacated, opened and closed) of which no sink that is behind can
// know the first.
// So a sink that reads on through the fold sees each channel alternate, and ends with the right state of all channels.
//
// Of channels it holds, at most, one end for each that was occupied (or open) where a sink stands, one beginning for each that
// is so now, and what lies within CursorReach behind a cursor. Notices of limits have no pair: each of them stays until all
// cursors have passed it, however many there are.
//
// It is immutable: each change makes another one that shares chunks with it.
type fold struct {
	chunks []*foldChunk
	count  int
	size   int // bytes of the chunks' data
}

// foldChunk is a run of events: each is a uvarint, how far its seq is above that of the one before (0 for the first),
// and the event as it stands in the log.
type foldChunk struct {
	first, last uint64
	count       int
	data        []byte
}

// foldChunkBytes is where a chunk ends.
const foldChunkBytes = 32 << 10

var errStopped = errors.New("stopped")

// walk yields the events behind after until yield says stop; raw is the event as laid out.
func (f fold) walk(after uint64, yield func(e *rawEvent, raw []byte) bool) {
	from, _ := slices.BinarySearchFunc(f.chunks, after+1, func(c *foldChunk, seq uint64) int {
		if c.last < seq {
			return -1
		}
		return 1
	})
	for _, c := range f.chunks[from:] {
		err := c.walk(func(e *rawEvent, raw []byte) bool { return e.seq <= after || yield(e, raw) })
		if err == errStopped {
			return
		}
		if err != nil {
			panic(fmt.Sprintf("raftstore: folded events from %d: %v", c.first, err))
		}
	}
}

// walk decodes a chunk. errStopped when yield said so.
func (c *foldChunk) walk(yield func(e *rawEvent, raw []byte) bool) error {
	seq := c.first
	var e rawEvent
	for d := (wire.Reader{Rest: c.data}); len(d.Rest) > 0; {
		seq += d.Uvarint()
		start := d.Rest
		e = readEvent(&d, seq)
		if d.Err != nil {
			return d.Err
		}
		if !yield(&e, start[:len(start)-len(d.Rest)]) {
			return errStopped
		}
	}
	return nil
}

// foldWriter makes a fold of events in order.
type foldWriter struct {
	fold
	last uint64
}

func (w *foldWriter) add(seq uint64, raw []byte) {
	n := len(w.chunks)
	if n == 0 || len(w.chunks[n-1].data) >= foldChunkBytes {
		w.chunks = append(w.chunks, &foldChunk{first: seq})
		w.last, n = seq, n+1
	}
	c := w.chunks[n-1]
	w.size -= len(c.data)
	c.data = append(binary.AppendUvarint(c.data, seq-w.last), raw...)
	w.size += len(c.data)
	c.last, w.last = seq, seq
	c.count++
	w.count++
}

// finish returns the fold. It releases the spare capacity of the last chunk, which matters when many apps have a small backlog.
func (w *foldWriter) finish() fold {
	if n := len(w.chunks); n > 0 {
		w.chunks[n-1].data = slices.Clone(w.chunks[n-1].data)
	}
	return w.fold
}

// extend returns a writer that appends to a copy of f.
func (f fold) extend() foldWriter {
	w := foldWriter{fold: f}
	if n := len(f.chunks); n > 0 {
		tail := *f.chunks[n-1]
		tail.data = slices.Clip(tail.data)
		w.chunks, w.last = append(slices.Clone(f.chunks[:n-1]), &tail), tail.last
	}
	return w
}

// cut returns the events after seq, and the seq of the last event that it has removed, or 0.
func (f fold) cut(seq uint64) (rest fold, last uint64) {
	rest = f.behind(seq)
	if gone := len(f.chunks) - len(rest.chunks); gone > 0 {
		last = f.chunks[gone-1].last
	}
	if len(rest.chunks) == 0 || rest.chunks[0].first > seq {
		return rest, last
	}
	head := rest.chunks[0]
	var w foldWriter
	fold{chunks: rest.chunks[:1]}.walk(0, func(e *rawEvent, raw []byte) bool {
		if e.seq <= seq {
			last = e.seq
		} else {
			w.add(e.seq, raw)
		}
		return true
	})
	kept := w.finish()
	return fold{append(kept.chunks, rest.chunks[1:]...), rest.count - head.count + kept.count, rest.size - len(head.data) + kept.size}, last
}

// countAfter returns the number of events after a seq.
func (f fold) countAfter(seq uint64) int {
	rest, _ := f.cut(seq)
	return rest.count
}

// behind drops chunks that lie up to seq as a whole.
func (f fold) behind(seq uint64) fold {
	gone := 0
	for ; gone < len(f.chunks) && f.chunks[gone].last <= seq; gone++ {
		f.count -= f.chunks[gone].count
		f.size -= len(f.chunks[gone].data)
	}
	if gone > 0 {
		f.chunks = append([]*foldChunk(nil), f.chunks[gone:]...) // a copy, so that the dropped chunks become free
	}
	return f
}

// bytes is what the fold has allocated.
func (f fold) bytes() int {
	n := 0
	for _, c := range f.chunks {
		n += cap(c.data) + 64
	}
	return n
}

// standing is how a sink stands: it has all up to seq, may have any up to told, and knows nothing of what lies behind.
type standing struct{ seq, told uint64 }

// standings are those of the sinks that have not got to seq.
func (s *state) standings(sinks []string, seq uint64) []standing {
	var behind []standing
	for _, sink := range sinks {
		if c := s.cursors[sink]; c < seq {
			behind = append(behind, standing{c, max(c, s.rewound[sink]) + s.reach})
		}
	}
	return behind
}

// forget gives up the events up to seq, and folds them for the sinks that are behind.
func (s *state) forget(seq uint64) {
	seq = min(seq, s.events.last)
	if seq < s.events.first {
		return
	}
	if sinks := s.standings(s.cursors.names(), seq); len(sinks) > 0 {
		s.fold = cancelPairs(sinks, func(yield func(e *rawEvent, raw []byte) bool) {
			s.fold.walk(0, yield)
			v := s.events.view()
			v.walkRaw(v.first, func(e *rawEvent, raw []byte) bool { return e.seq <= seq && yield(e, raw) })
		})
	}
	s.events.trim(seq)
	s.tidyFold()
}

// cancelPairs returns the fold of all events for the sinks that have not passed them.
func cancelPairs(sinks []standing, all iter.Seq2[*rawEvent, []byte]) fold {
	// Nobody needs the pair if each sink has its end, or cannot have its beginning.
	idle := func(e *rawEvent) bool {
		for _, k := range sinks {
			if e.seq > k.seq && e.ends <= k.told {
				return false
			}
		}
		return true
	}
	ended := map[uint64]struct{}{} // beginnings of pairs that nobody needs
	all(func(e *rawEvent, _ []byte) bool {
		if e.kind.Ends() && idle(e) {
			ended[e.ends] = struct{}{}
		}
		return true
	})
	slowest := uint64(math.MaxUint64)
	for _, k := range sinks {
		slowest = min(slowest, k.seq)
	}
	var w foldWriter
	all(func(e *rawEvent, raw []byte) bool {
		pair := e.seq
		if e.kind.Ends() {
			pair = e.ends
		}
		if _, gone := ended[pair]; !gone && e.seq > slowest {
			w.add(e.seq, raw)
		}
		return true
	})
	return w.finish()
}

// tidyFold drops what all sinks have passed, and the rest when none is behind the retained events.
func (s *state) tidyFold() {
	if s.fold.count == 0 || s.hasCursorBelow(min(s.fold.chunks[0].last, s.events.first-1)) {
		return
	}
	slowest := s.cursors.slowest(s.events.last)
	if slowest+1 >= s.events.first {
		s.fold = fold{}
		return
	}
	s.fold = s.fold.behind(slowest)
}

// The fold in a snapshot: uvarint seq of the first, number of events, and the chunk's data.
func (f fold) write(fw *frameWriter, kind byte, prefix []byte) {
	for _, c := range f.chunks {
		head := binary.AppendUvarint(slices.Clip(prefix), c.first)
		fw.frame(kind, binary.AppendUvarint(head, uint64(c.count)), c.data)
	}
}

func (f *fold) load(b []byte) error {
	d := wire.Reader{Rest: b}
	c := &foldChunk{first: d.Uvarint(), count: int(d.Uvarint())}
	if d.Err != nil {
		return d.Err
	}
	c.data, c.last = slices.Clone(d.Rest), 0
	if n := len(f.chunks); n > 0 {
		c.last = f.chunks[n-1].last
	}
	n := 0
	err := c.walk(func(e *rawEvent, _ []byte) bool {
		if e.seq <= c.last {
			return false
		}
		c.last = e.seq
		n++
		return true
	})
	if err != nil || n == 0 || n != c.count {
		return fmt.Errorf("folded events from %d: %d of %d: %w", c.first, n, c.count, err)
	}
	f.chunks = append(f.chunks, c)
	f.count += n
	f.size += len(c.data)
	return nil
}

// Gap says which events a sink does not get one by one.
type Gap struct {
	ID       string // first 8 characters of the cluster id, "-gap-", from, "-", to
	From, To uint64 // seqs; From > To: there is no gap
}

func (i eventIDs) ofGap(from, to uint64) string {
	return fmt.Sprintf("%s-gap-%d-%d", i.prefix(to), from, to)
}

// Gap is the gap of the events from and to and all between.
func (e *Events) Gap(from, to uint64) Gap {
	e.store.fsm.mu.Lock()
	id := e.store.fsm.state.eventIDs()
	e.store.fsm.mu.Unlock()
	return Gap{ID: id.ofGap(from, to), From: from, To: to}
}
