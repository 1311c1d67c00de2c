package archive

import "slices"

// A namespace that has lost persist keeps its messages, so that the change can be reverted. Its channels then stay out of BacklogGroup, and
// the publishes that are stored only for rules follow visible ones. Usage.Interim lists these interim publishes, which clients must not
// read when persist returns. They are removed by the limits of the namespace.

// Spans is an encoded list of disjoint ranges in ascending order, so that a Usage stays comparable.
type Spans string

const spanBytes = 2 * serialBytes

func spansOf(list []Range) Spans {
	var b []byte
	for _, r := range list {
		if r.After.Less(r.Until) {
			b = appendSerial(appendSerial(b, r.After), r.Until)
		}
	}
	return Spans(b)
}

func (s Spans) list() (list []Range) {
	for b := []byte(s); len(b) >= spanBytes; b = b[spanBytes:] {
		list = append(list, Range{After: serialAt(b), Until: serialAt(b[serialBytes:])})
	}
	return list
}

// Contains reports whether a publish is in one of the ranges.
func (s Spans) Contains(at Serial) bool {
	return slices.ContainsFunc(s.list(), func(r Range) bool { return r.After.Less(at) && !r.Until.Less(at) })
}

// between returns the parts of the ranges that are after one serial, up to and including another.
func (s Spans) between(after, until Serial) Spans {
	list := s.list()
	for i := range list {
		list[i].After = later(list[i].After, after)
		if until.Less(list[i].Until) {
			list[i].Until = until
		}
	}
	return spansOf(list)
}

// Outside returns the parts of r that the ranges do not cover, in the order in which r is read.
func (s Spans) Outside(r Range) (parts []Range) {
	unbounded := r.Until == (Serial{})
	for _, span := range s.list() {
		if !unbounded && !span.After.Less(r.Until) {
			break
		}
		if r.After.Less(span.After) {
			parts = append(parts, Range{After: r.After, Until: span.After, Backwards: r.Backwards})
		}
		r.After = later(r.After, span.Until)
	}
	if unbounded || r.After.Less(r.Until) {
		parts = append(parts, r)
	}
	if r.Backwards {
		slices.Reverse(parts)
	}
	return parts
}

// adjustInterim is called before a publish is added that the channel does not have yet.
func (w *writer) adjustInterim(r *row, e *Entry) error {
	switch {
	case r.keep.Group == BacklogGroup, !e.Interim && r.Interim == "":
		return nil
	case e.Interim:
		return w.addInterim(r, e.At)
	case w.opt.Expired == nil: // a restore copies the ranges as they are
	case r.last.Less(e.At) && r.Interim.Contains(r.last):
		// The namespace stores messages again. What clients can read now must not disappear later.
		expired, err := w.opt.expiredIn(w.engine, r.number)
		if err != nil {
			return err
		}
		r.Interim = r.Interim.between(Serial{}, expired)
	}
	return w.removeInterim(r, e.At)
}

// addInterim extends the preceding range, unless a visible publish is in between.
func (w *writer) addInterim(r *row, at Serial) error {
	if r.Interim.Contains(at) {
		return nil
	}
	list := r.Interim.list()
	i, _ := slices.BinarySearchFunc(list, at, func(span Range, at Serial) int { return span.Until.Compare(at) })
	if i > 0 {
		followsVisible, err := w.hasPublish(r, list[i-1].Until, at)
		if err != nil {
			return err
		}
		if !followsVisible {
			list[i-1].Until = at
			r.Interim = spansOf(list)
			return nil
		}
	}
	r.Interim = spansOf(slices.Insert(list, i, Range{After: at.previous(), Until: at}))
	return nil
}

// removeInterim splits the range that contains a visible publish, which can arrive late from another disk. It omits parts without publishes.
func (w *writer) removeInterim(r *row, at Serial) error {
	if !r.Interim.Contains(at) {
		return nil
	}
	var list []Range
	for _, span := range (r.Interim.between(Serial{}, at.previous()) + r.Interim.between(at, last)).list() {
		used, err := w.hasPublish(r, span.After, span.Until)
		if err != nil {
			return err
		}
		if used {
			list = append(list, span)
		}
	}
	r.Interim = spansOf(list)
	return nil
}
