package archive

import "errors"

// Keep.Count limits a channel's messages. Its row has the number of all publishes, so it also counts the two classes that are subtracted.

// class is how a publish counts toward Keep.Count.
type class uint8

const (
	classMessage class = iota
	classAppend        // the size limit of its message bounds these
	classOther         // such as an edit, a presence event, or a job's position; see Keep.freeOthers
)

// minFreeOthers is how many publishes of classOther every channel can have without losing a message.
const minFreeOthers = 10_000

// freeOthers returns how many publishes of classOther do not count. Further ones do, because nothing else would bound them.
func (k *Keep) freeOthers() int64 {
	if k.Count == 1 && k.Last > 0 {
		return 0 // Last protects the only message
	}
	return minFreeOthers + 2*min(k.Count, 1<<40)
}

func (o *Options) classOf(data []byte) class {
	switch {
	case o.Appends.is(data):
		return classAppend
	case o.Kind(data) != Message:
		return classOther
	}
	return classMessage
}

// classCount is the number of a channel's publishes of one class up to a serial. If the channel's row does not have it, it is counted in
// steps when Keep.Count needs it.
type classCount struct {
	n    int64
	upTo Serial
}

// noneCounted is the complete count of a channel without such publishes.
var noneCounted = classCount{upTo: last}

func (c *classCount) complete() bool { return c.upTo == last }

func (c *classCount) add(at Serial, n int64) {
	if !c.upTo.Less(at) {
		c.n += n
	}
}

// extend counts a stored publish, unless it was counted before. Publishes must be passed in order.
func (c *classCount) extend(at Serial, belongs bool) {
	if !c.upTo.Less(at) {
		return
	}
	c.upTo = at
	if belongs {
		c.n++
	}
}

// noteClass notes that a publish was written, or removed if n is -1.
func (s *state) noteClass(of class, at Serial, n int64) {
	switch of {
	case classAppend:
		s.appends.add(at, n)
	case classOther:
		s.others.add(at, n)
	}
}

func (s *state) classesCounted() bool { return s.appends.complete() && s.others.complete() }

// counted returns what counts toward Keep.Count. It can be too high until classesCounted is true.
func (s *state) counted() int64 { return s.Count - s.appends.n - min(s.others.n, s.keep.freeOthers()) }

// countClasses counts further publishes of a channel that may have too many. Like trim, it precedes the writes of the batch.
func (w *writer) countClasses(r *row) error {
	if r.classesCounted() || r.keep.Count == 0 || r.Count <= r.keep.Count {
		return nil
	}
	from := r.appends.upTo
	if r.others.upTo.Less(from) {
		from = r.others.upTo
	}
	iter, err := pebbleDB(w.engine).NewIter(rangeBounds(Range{After: later(from, r.gone)}, r.number))
	if err != nil {
		return err
	}
	more := iter.First()
	for n := 0; more && n < trimMax; n, more = n+1, iter.Next() {
		at, of := serialAt(iter.Key()[9:]), w.opt.classOf(iter.Value())
		r.appends.extend(at, of == classAppend)
		r.others.extend(at, of == classOther)
	}
	if more {
		w.isOver(r)
	} else {
		r.appends.upTo, r.others.upTo = last, last
	}
	return errors.Join(iter.Error(), iter.Close())
}
