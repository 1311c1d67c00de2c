package meter

import "sync"

// lookupsBeforeDecode is how many series are read from a chunk one at a time. After that, decoding the whole chunk is cheaper.
const lookupsBeforeDecode = 16

// stateReader reads series from one version of TableState. It is safe for concurrent use.
type stateReader struct {
	*states

	mu      sync.Mutex
	readers map[part]*chunkReader
}

// series returns nil if the series has no state. The result must not be modified.
func (r *stateReader) series(name string) (*series, error) {
	p, ok := r.newest(name)
	if !ok {
		return nil, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.readers[p] == nil {
		r.readers[p] = &chunkReader{rows: r.rows[p], found: map[string]*series{}}
	}
	return r.readers[p].series(name)
}

// chunkReader reads the series of one committed chunk. Reading a few allocates nothing for the others.
type chunkReader struct {
	rows     chunkRows
	found    map[string]*series // nil for a series that the chunk lacks
	complete bool
}

func (c *chunkReader) series(name string) (s *series, err error) {
	if s, known := c.found[name]; known || c.complete {
		return s, nil
	}
	if len(c.found) < lookupsBeforeDecode {
		if s, err = c.rows.find(name); err == nil {
			c.found[name] = s
		}
		return s, err
	}
	all, err := c.rows.decode()
	if err != nil {
		return nil, err
	}
	c.found, c.complete = all, true
	return all[name], nil
}

// skipNumbers skips n varints.
func (r *reader) skipNumbers(n int) {
	for i, b := range r.Rest {
		if n == 0 {
			r.Rest = r.Rest[i:]
			return
		}
		if b < 0x80 {
			n--
		}
	}
	if r.Rest = nil; n > 0 {
		r.Fail(errBad)
	}
}

// skipSeries skips what series.append has written.
func (r *reader) skipSeries() {
	r.skipNumbers(3)
	for range numUnits {
		r.skipNumbers(9)
		r.skipNumbers(2 * r.count(2))
	}
	for range r.count(3) {
		r.bytes()
		r.skipNumbers(1)
		r.skipNumbers(2 * r.count(2))
	}
}

// skipDifferences skips what appendDifferences has written.
func (r *reader) skipDifferences() {
	for n := r.count(1); n > 0 && r.Err == nil; n = r.count(1) {
		r.skipNumbers(1 + n)
	}
}
