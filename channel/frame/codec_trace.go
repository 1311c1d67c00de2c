package frame

import "innkeeper/cluster/wire"

// frameTraced stands before a frame of which something is traced: how many traces, and each behind the index of its Delivery (0 in a
// frame with one place for a trace).
const frameTraced byte = 0xe0

const traceSize = len(Trace{}.ID) + len(Trace{}.Span)

// traced writes the trace of a frame that is about to follow; nil is none.
func (w *writer) traced(t *Trace) {
	if t != nil {
		w.byte(frameTraced)
		w.uint(1)
		w.trace(0, t)
	}
}

func (w *writer) trace(index int, t *Trace) {
	w.uint(uint64(index))
	*w = append(*w, t.ID[:]...)
	*w = append(*w, t.Span[:]...)
}

// tracedCopies writes the traces of a CopyPart that is about to follow.
func (w *writer) tracedCopies(m *CopyPart) {
	if m.Old {
		return // it was traced when it was new
	}
	n := 0
	for _, d := range m.Deliveries {
		if d.Trace != nil {
			n++
		}
	}
	if n == 0 {
		return
	}
	w.byte(frameTraced)
	w.uint(uint64(n))
	for i, d := range m.Deliveries {
		if d.Trace != nil {
			w.trace(i, d.Trace)
		}
	}
}

// untraced is a frame without its traces. It shares its bytes.
func untraced(frame []byte) []byte {
	if len(frame) == 0 || frame[0] != frameTraced {
		return frame
	}
	r := traceReader{wire.Reader{Rest: frame[1:]}}
	for range r.Uvarint() {
		if r.next(); r.Err != nil {
			return nil
		}
	}
	return r.Rest
}

// traceReader reads what stands before a frame.
type traceReader struct{ wire.Reader }

func (r *traceReader) next() (index uint64, t *Trace) {
	index = r.Uvarint()
	b := r.Take(traceSize)
	if b == nil {
		return 0, nil
	}
	t = &Trace{}
	copy(t.ID[:], b)
	copy(t.Span[:], b[len(t.ID):])
	return index, t
}

// decodeTraced reads a frame with traces: decode reads the one behind them, and place gives it each trace, or says that it has no place
// for that.
func decodeTraced[T any](frame []byte, decode func([]byte) (T, error), place func(m *T, index uint64, t *Trace) bool) (m T, err error) {
	var none T
	bad := func(what string) (T, error) {
		r := reader{at: 1}
		r.fail(what)
		return none, r.err
	}
	inner := untraced(frame)
	if len(inner) == 0 || inner[0] == frameTraced || inner[0] == frameCounted {
		return bad("traces without a frame")
	}
	if m, err = decode(inner); err != nil {
		return none, err
	}
	r, after := traceReader{wire.Reader{Rest: frame[1:]}}, uint64(0)
	for range r.Uvarint() {
		index, t := r.next()
		if index < after || !place(&m, index, t) {
			return bad("a trace without a place")
		}
		after = index + 1
	}
	return m, nil
}

func traceToOwner(m *ToOwner, index uint64, t *Trace) bool {
	p, ok := (*m).(*Publish)
	if !ok || index > 0 {
		return false
	}
	p.Trace = t
	return true
}

func traceToGateway(m *ToGateway, index uint64, t *Trace) bool {
	switch of := (*m).(type) {
	case *Delivery:
		of.Trace = t
	case *Registered:
		*m = &Caused{Registered: of, Trace: *t}
	default:
		return false
	}
	return index == 0
}

func traceToHost(m *ToHost, index uint64, t *Trace) bool {
	part, ok := (*m).(*CopyPart)
	if !ok || part.Old || index >= uint64(len(part.Deliveries)) {
		return false
	}
	part.Deliveries[index].Trace = t
	return true
}
