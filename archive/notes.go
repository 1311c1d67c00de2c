package archive

import "github.com/cockroachdb/pebble/v2"

// A channel with Usage.Hidden or Usage.Ahead has them in an additional row, its notes. Releases up to 0.10 ignore that row. If they remove
// the channel, it stays without effect, because numbers are not reused.

// notes is the content of that row. The zero value has no row.
type notes struct {
	hidden Serial
	ahead  Positions
}

func (u *Usage) notes() notes { return notes{u.Hidden, u.Ahead} }

func (u *Usage) decodeNotes(b []byte) error {
	if len(b) < serialBytes || (len(b)-serialBytes)%positionBytes != 0 {
		return errKey
	}
	u.Hidden, u.Ahead = serialAt(b), Positions(b[serialBytes:])
	return nil
}

// readNotes completes the usage of a channel. It reads nothing in a database that has no notes.
func (e *engine) readNotes(number uint64, u *Usage) error {
	if !e.hasNotes.Load() {
		return nil
	}
	b, found, err := e.get(numberKey(rowNotes, number))
	if err != nil || !found {
		return err
	}
	return u.decodeNotes(b)
}

// findNotes initializes engine.hasNotes.
func (w *writer) findNotes() error {
	iter, err := pebbleDB(w.engine).NewIter(&pebble.IterOptions{LowerBound: []byte{rowNotes}, UpperBound: []byte{rowNotes + 1}})
	if err != nil {
		return err
	}
	w.hasNotes.Store(iter.First())
	return iter.Close()
}

// storeNotes writes or removes the notes of a channel if they have changed.
func (w *writer) storeNotes(r *row) error {
	var n notes
	if r.Count > 0 {
		n = r.notes()
	}
	if n == r.storedNotes {
		return nil
	}
	r.storedNotes = n
	w.hasNotes.Store(true)
	return w.put(numberKey(rowNotes, r.number), append(appendSerial(nil, n.hidden), n.ahead...), n == notes{})
}
