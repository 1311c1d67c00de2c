package archive

import (
	"errors"
	"slices"
)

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

// weight is how a publish counts toward the limits of its channel.
type weight struct {
	class    class
	overhead int64 // see overhead.go
}

func (o *Options) weigh(data []byte) weight {
	switch added := o.Appends.added(data); {
	case added > 0:
		return weight{classAppend, overheadOf(data, added)}
	case o.Kind(data) != Message:
		return weight{class: classOther}
	}
	return weight{class: classMessage}
}

// classCount is the number of a channel's publishes of one class up to a serial, or their overhead. If the channel's row does not have it, it is counted in
// steps when it is needed.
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
func (c *classCount) extend(at Serial, belongs bool, n int64) {
	if !c.upTo.Less(at) {
		return
	}
	c.upTo = at
	if belongs {
		c.n += n
	}
}

// noteClass notes that a publish was written, or removed if n is -1.
func (s *state) noteClass(of weight, at Serial, n int64) {
	switch of.class {
	case classAppend:
		s.appends.add(at, n)
		s.overhead.add(at, n*of.overhead)
	case classOther:
		s.others.add(at, n)
	}
}

func (s *state) classesCounted() bool { return s.appends.complete() && s.others.complete() }

// counted returns what counts toward Keep.Count. It can be too high until classesCounted is true.
func (s *state) counted() int64 { return s.Count - s.appends.n - min(s.others.n, s.keep.freeOthers()) }

// countClasses counts further publishes of a channel whose counts are needed. Like trim, it precedes the writes of the batch.
func (w *writer) countClasses(r *row) error {
	needsClasses := !r.classesCounted() && r.keep.Count > 0 && r.Count > r.keep.Count
	if !needsClasses && !w.needsOverhead(r) {
		return nil
	}
	from := slices.MinFunc([]Serial{r.appends.upTo, r.others.upTo, r.overhead.upTo}, Serial.Compare)
	iter, err := pebbleDB(w.engine).NewIter(rangeBounds(Range{After: later(from, r.gone)}, r.number))
	if err != nil {
		return err
	}
	more := iter.First()
	for n := 0; more && n < trimMax; n, more = n+1, iter.Next() {
		at, of := serialAt(iter.Key()[9:]), w.opt.weigh(iter.Value())
		r.appends.extend(at, of.class == classAppend, 1)
		r.others.extend(at, of.class == classOther, 1)
		r.overhead.extend(at, of.class == classAppend, of.overhead)
	}
	if more {
		w.isOver(r)
	} else {
		r.appends.upTo, r.others.upTo, r.overhead.upTo = last, last, last
	}
	return errors.Join(iter.Error(), iter.Close())
}
