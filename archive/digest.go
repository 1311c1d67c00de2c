package archive

import "github.com/cockroachdb/pebble/v2"

// Digest tells whether two archives have the same in a piece of a channel.
type Digest struct {
	Last  Serial // of the last publish
	Count int64
	Sum   uint64 // of digest
}

// digestSpan is how many publishes a piece has that Digests gives.
const digestSpan = 1000

// Digest is that of everything in a range.
func (s *Store) Digest(c Channel, r Range) (whole Digest, err error) {
	err = s.digests(c, r, 1<<62, func(d Digest) bool { whole = d; return false })
	return whole, err
}

// Digests gives those of a range, piece by piece.
func (s *Store) Digests(c Channel, r Range, yield func(Digest) bool) error {
	return s.digests(c, r, digestSpan, yield)
}

func (s *Store) digests(c Channel, r Range, most int64, yield func(Digest) bool) error {
	return readPublishes(s, c, r, func(iter *pebble.Iterator) error {
		var d Digest
		more := true
		for ok := iter.First(); ok && more; ok = iter.Next() {
			value := iter.LazyValue()
			d.Last = serialAt(iter.Key()[9:])
			d.Count++
			if d.Sum += digest(d.Last, int64(len(iter.Key())+value.Len())); d.Count == most {
				more = yield(d)
				d = Digest{}
			}
		}
		if more && d.Count > 0 && iter.Error() == nil {
			yield(d)
		}
		return nil
	})
}
