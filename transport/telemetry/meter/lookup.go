package meter

// lookupsBeforeDecode is how many series are read from a chunk one at a time. After that, decoding the whole chunk is cheaper.
const lookupsBeforeDecode = 16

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
	head := rows.checkpoint
	delta, ok := extends(rows.delta, head)
	if ok {
		head = rows.delta
	}
	peaks, _ := extends(rows.peaks, head)
	var gauges []uint64
	for at := uint64(0); len(peaks.Rest) > 0 && peaks.Err == nil; {
		if at += peaks.Uvarint(); s != nil && at == position {
			gauges = s.numbers(nil)[:len(s.gaugeFields())]
			peaks.addDifferences(gauges)
		} else {
			peaks.skipDifferences()
		}
	}
	for at := uint64(0); len(delta.Rest) > 0 && delta.Err == nil; {
		distance := delta.Uvarint()
		switch at += distance; {
		case distance == 0 && string(delta.bytes()) == name:
			s = delta.series()
		case distance == 0:
			delta.skipSeries()
		case s != nil && at == position:
			numbers := s.numbers(nil)
			delta.addDifferences(numbers)
			s.setNumbers(numbers)
		default:
			delta.skipDifferences()
		}
	}
	if checkpoint.Err != nil || delta.Err != nil || peaks.Err != nil {
		return nil, errBad
	}
	for i, value := range gauges {
		*s.gaugeFields()[i] = int64(value)
	}
	return s, nil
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
