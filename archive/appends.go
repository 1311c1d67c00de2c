package archive

import "errors"

// Appends tells the archive about publishes that add data to an earlier one. They do not count toward Keep.Count, and consecutive ones
// are indexed; see runs.go. In the zero value, no publish is an append.
type Appends struct {
	// Is reports whether a publish is an append.
	Is func(data []byte) bool
	// Merge takes consecutive publishes. For each publish that they change, it returns one entry with the same effect and the serial of
	// the last change. It returns nil if that is impossible, which includes that one of them is not an append.
	Merge func(list [][]byte) []Entry
	// Indexed reports whether the counts and the index may be written, which versions before 0.7 would mishandle.
	Indexed func() bool
}

func (a *Appends) is(data []byte) bool { return a.Is != nil && a.Is(data) }

func (a *Appends) indexed() bool { return a.Indexed != nil && a.Indexed() }

// appendCount is the number of a channel's appends up to a serial. If the channel's row does not have it, it is counted in steps when
// Keep.Count needs it.
type appendCount struct {
	n    int64
	upTo Serial
}

// noAppends is the complete count of a channel without any.
var noAppends = appendCount{upTo: last}

func (c *appendCount) complete() bool { return c.upTo == last }

// add notes that an append was written, or removed if n is -1.
func (c *appendCount) add(at Serial, n int64) {
	if !c.upTo.Less(at) {
		c.n += n
	}
}

// countAppends counts further appends of a channel that may have too many publishes. Like trim, it precedes the writes of the batch.
func (w *writer) countAppends(r *row) error {
	c := &r.appends
	if c.complete() || r.keep.Count == 0 || r.Count <= r.keep.Count {
		return nil
	}
	iter, err := pebbleDB(w.engine).NewIter(rangeBounds(Range{After: later(c.upTo, r.gone)}, r.number))
	if err != nil {
		return err
	}
	more := iter.First()
	for n := 0; more && n < trimMax; n, more = n+1, iter.Next() {
		c.upTo = serialAt(iter.Key()[9:])
		if w.opt.Appends.is(iter.Value()) {
			c.n++
		}
	}
	if more {
		w.isOver(r)
	} else {
		c.upTo = last
	}
	return errors.Join(iter.Error(), iter.Close())
}
