package meter

import "slices"

// stateWriter holds the series in chunks, and decides when each chunk is written to TableState.
type stateWriter struct {
	term   uint64
	chunks []chunk  // by the hash of a series' name
	old    []string // keys of the rows to delete once all chunks are written
}

// chunk is a set of series that are committed together.
type chunk struct {
	series  map[string]*series
	changed bool  // since it was written
	urgent  bool  // it has a new extreme, or an app has moved
	foreign bool  // its committed state is still in rows of an earlier term or split
	bytes   int   // length of its checkpoint
	wroteMs int64 // when its checkpoint or delta was written
	log     chunkLog
	tick    uint64 // counts changes

	requiredTick, committedTick uint64 // see require
}

// newStateWriter returns a writer without series, which will replace the given rows.
func newStateWriter(term uint64, chunks int, rows []Stored) *stateWriter {
	w := &stateWriter{term: term, chunks: newChunks(chunks, len(rows) > 0)}
	for _, row := range rows {
		if p, _ := parsePart(row.Key); p.term < term || p.term == term && p.of != chunks {
			w.old = append(w.old, row.Key)
		}
	}
	return w
}

// newChunks returns empty chunks. Foreign ones are written even if they stay empty.
func newChunks(n int, foreign bool) []chunk {
	list := make([]chunk, n)
	for i := range list {
		list[i] = chunk{series: map[string]*series{}, changed: foreign, foreign: foreign}
	}
	return list
}

// touch marks a chunk as changed.
func (c *chunk) touch(urgent bool, needs rowKind) {
	c.log.needs = max(c.log.needs, needs)
	c.changed, c.urgent = true, c.urgent || urgent
	c.tick++
}

// require holds the watermark back until the chunk is committed as it is now.
func (c *chunk) require() { c.requiredTick = c.tick }

func (w *stateWriter) chunk(name string) *chunk {
	return &w.chunks[hashed(placement(name), len(w.chunks))]
}

// find returns a series, or nil.
func (w *stateWriter) find(name string) *series { return w.chunk(name).series[name] }

// allSeries yields every series. Its cost depends on all customers, so it must not be used in every sample.
func (w *stateWriter) allSeries(yield func(*series) bool) {
	for i := range w.chunks {
		for _, s := range w.chunks[i].series {
			if !yield(s) {
				return
			}
		}
	}
}

// keep adds a series to its chunk.
func (w *stateWriter) keep(name string, s *series) {
	s.name, s.chunk = name, w.chunk(name)
	s.chunk.series[name] = s
	if log := &s.chunk.log; len(log.order) > 0 {
		log.order = append(log.order, s)
	}
}

// dropIdle removes the series that have neither usage in their month nor baselines.
func (w *stateWriter) dropIdle() {
	for s := range w.allSeries {
		if s.dormant && s.idle() {
			delete(s.chunk.series, s.name)
			s.chunk.touch(false, checkpointRow)
			s.chunk = nil
		}
	}
}

func (w *stateWriter) split() bool {
	if len(w.chunks) >= chunksMax {
		return false
	}
	for i := range w.chunks {
		key := part{w.term, len(w.chunks), i}.key()
		w.old = append(w.old, key)
		if w.chunks[i].log.extended {
			w.old = append(w.old, key+deltaSuffix, key+peaksSuffix)
		}
	}
	before := w.chunks
	w.chunks = newChunks(4*len(before), true)
	for i := range before {
		for name, s := range before[i].series {
			w.keep(name, s)
		}
	}
	return true
}

// addDue adds the rows of the chunks that are due to a batch.
func (w *stateWriter) addDue(b *Batch, all bool) {
	for i := range w.chunks {
		c := &w.chunks[i]
		waited, kind := b.nowMs-c.wroteMs, deltaRow
		switch {
		case !c.changed:
			continue
		case all || waited < 0 || waited >= writeEvery:
		case c.urgent:
			kind = peaksRow
		default:
			continue
		}
		value, kind := c.encode(kind)
		if len(value) > rowMax && len(w.chunks) >= chunksMax {
			c.dropCompositions()
			value, kind = c.encode(checkpointRow)
		}
		b.Crowded = b.Crowded || c.bytes > rowMax*3/4
		if len(value) > rowMax {
			b.Left += len(c.series)
			continue
		}
		b.chunks[i] = written{c.tick, kind}
		b.Puts = append(b.Puts, Put{Table: TableState, Key: part{w.term, len(w.chunks), i}.key() + kind.suffix(), Value: value})
	}
	if len(w.old) > 0 && !w.foreign() {
		b.Deletes = w.old
	}
}

// dropCompositions shrinks a chunk that cannot be split any further. The figures matter more than their explanations.
func (c *chunk) dropCompositions() {
	for _, s := range c.series {
		for _, row := range s.rows() {
			if row.composition != "" {
				row.composition = droppedComposition
			}
		}
	}
}

func (w *stateWriter) wrote(b *Batch) {
	for i, row := range b.chunks {
		c := &w.chunks[i]
		if row.kind != peaksRow {
			c.wroteMs, c.foreign, c.log.unsure, c.committedTick = b.nowMs, false, false, row.tick
		}
		if c.tick == row.tick { // else there may be more in what was sampled meanwhile
			c.changed, c.urgent = row.kind == peaksRow, false
		}
	}
	if b.Deletes != nil {
		w.old = nil
	}
}

func (w *stateWriter) foreign() bool {
	return slices.ContainsFunc(w.chunks, func(c chunk) bool { return c.foreign })
}

// settled reports whether no chunk holds the watermark back.
func (w *stateWriter) settled() bool {
	return !slices.ContainsFunc(w.chunks, func(c chunk) bool { return c.foreign || c.committedTick < c.requiredTick })
}
