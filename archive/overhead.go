package archive

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
)

// An append repeats the serials, name and extras of its message, which can be a hundred times as large as the data that it adds. That
// overhead does not count toward Keep.Bytes. It depends only on the publish, so copies agree on it in whatever order they were written.

// maxOverhead is the most that one append is exempted from. Otherwise its extras would be free storage.
const maxOverhead = 1 << 10

// backfillMax is about how many rows one batch reads to complete the overhead of older channels.
const backfillMax = 2000

// overheadOf returns the overhead of an append that adds some bytes to its message.
func overheadOf(data []byte, added int) int64 {
	const keyBytes = 9 + serialBytes
	return int64(min(keyBytes+len(data)-added, maxOverhead))
}

// limitedBytes returns what counts toward Keep.Bytes. It can be too high until the overhead is complete.
func (s *state) limitedBytes() int64 { return s.Bytes - s.overhead.n }

// needsOverhead reports whether the overhead of a channel is unknown, and is needed for its row or for trimming.
func (w *writer) needsOverhead(r *row) bool {
	mayBeTooLarge := r.keep.Bytes > 0 && r.Bytes > r.keep.Bytes
	return !r.overhead.complete() && (mayBeTooLarge || !w.opt.Provisional())
}

// settleOverhead returns the overhead to write in a channel's row, and updates the sums. They include only what rows have, because any
// other count is repeated after a restart.
func (w *writer) settleOverhead(r *row) (stored classCount) {
	switch {
	case !r.changes || r.Count == 0: // it has no appends
	case r.overhead.complete() && (r.Overhead > 0 || !w.opt.Provisional()):
		stored = r.overhead
	default:
		w.noteMissingOverhead(r.number)
	}
	if stored.n != r.Overhead {
		w.sum(r, Usage{Overhead: stored.n - r.Overhead}, 1)
		r.Overhead = stored.n
	}
	return stored
}

func (w *writer) noteMissingOverhead(number uint64) {
	if w.backfillFrom == 0 || number < w.backfillFrom {
		w.backfillFrom = number
	}
}

func (w *writer) backfillDue() bool { return w.backfillFrom > 0 && !w.opt.Provisional() }

// backfill counts the overhead of the next channels whose rows lack it. Like trim, it precedes the writes of the batch.
func (w *writer) backfill() error {
	if !w.backfillDue() {
		return nil
	}
	iter, err := pebbleDB(w.engine).NewIter(&pebble.IterOptions{LowerBound: numberKey(rowState, w.backfillFrom), UpperBound: []byte{rowState + 1}})
	if err != nil {
		return err
	}
	w.backfillFrom = 0
	var read int64
	for iter.First(); iter.Valid(); iter.Next() {
		if read >= backfillMax {
			w.backfillFrom = numberOf(iter.Key())
			break
		}
		publishes, err := w.backfillChannel(numberOf(iter.Key()), iter.Value())
		if err != nil {
			return errors.Join(err, iter.Close())
		}
		read += 1 + publishes
	}
	return iter.Close()
}

func (w *writer) backfillChannel(number uint64, encoded []byte) (publishes int64, err error) {
	st, err := decodeState(encoded)
	if err != nil || st.overhead.complete() {
		return 0, err
	}
	r, err := w.rowOf(number)
	if err != nil {
		return 0, err
	}
	return r.Count, w.countClasses(r)
}
