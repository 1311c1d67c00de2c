package archive

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// record is one version of a row, as a table or the WAL stores it.
type record struct {
	key, value []byte
	seq        pebble.SeqNum
	deleted    bool
}

func newRecord(key, value []byte, seq pebble.SeqNum, kind pebble.InternalKeyKind) record {
	return record{key, value, seq, kind != pebble.InternalKeyKindSet && kind != pebble.InternalKeyKindSetWithDelete}
}

// rangeDeletion removes the records from start up to end, exclusive, that are older than seq.
type rangeDeletion struct {
	start, end []byte
	seq        pebble.SeqNum
}

func (d *rangeDeletion) covers(r *record) bool {
	return r.seq < d.seq && bytes.Compare(d.start, r.key) <= 0 && bytes.Compare(r.key, d.end) < 0
}

// tableReader reads a table file without a database, and skips what is unreadable.
type tableReader struct {
	*sstable.Reader
	err error // a failure that does not mean that the data is lost, such as too many open files
}

func readerOptions(opt *Options) sstable.ReaderOptions {
	o := pebbleOptions(opt, opt.FS, nil)
	o.EnsureDefaults()
	return o.MakeReaderOptions()
}

// openTable takes ownership of the file.
func openTable(file sstable.ReadableFile, o sstable.ReaderOptions) (*sstable.Reader, error) {
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	r, err := sstable.NewReader(context.Background(), readable, o)
	if err != nil {
		return nil, errors.Join(err, readable.Close())
	}
	return r, nil
}

// readTable calls read unless the whole table is unreadable. It returns only errors that are worth a retry.
func readTable(files FS, path string, o sstable.ReaderOptions, read func(*tableReader)) error {
	var t tableReader
	file, err := files.Open(path)
	if err == nil {
		t.Reader, err = openTable(file, o)
	}
	if t.ok(err) {
		read(&t)
		_ = t.Close() // nothing was written
	}
	return t.err
}

// ok reports whether err is nil. An I/O error counts as unreadable data, like a wrong checksum.
func (t *tableReader) ok(err error) bool {
	if isSystemError(err) && !errors.Is(err, syscall.EIO) {
		t.err = err
	}
	return err == nil
}

// records yields the records from lower up to upper, exclusive. Each is valid until the next one. If blocks are corrupt, it yields the
// records before the first and after the last of them.
func (t *tableReader) records(lower, upper []byte) iter.Seq[record] {
	return func(yield func(record) bool) {
		if !t.scan(lower, upper, yield) {
			if tail := t.readableTail(lower, upper); tail != nil {
				t.scan(tail, upper, yield)
			}
		}
	}
}

// scan returns false if it stopped at a corrupt block.
func (t *tableReader) scan(lower, upper []byte, yield func(record) bool) bool {
	it, err := t.NewIter(sstable.NoTransforms, lower, upper, sstable.AssertNoBlobHandles)
	if !t.ok(err) {
		return false
	}
	defer it.Close()
	for kv := it.SeekGE(lower, 0); kv != nil; kv = it.Next() {
		value, _, err := kv.Value(nil)
		if t.ok(err) && !yield(newRecord(kv.K.UserKey, value, kv.SeqNum(), kv.Kind())) {
			return true
		}
	}
	return t.ok(it.Error())
}

// readableTail returns the first key after the last corrupt block, or nil if there is none.
func (t *tableReader) readableTail(lower, upper []byte) (key []byte) {
	it, err := t.NewIter(sstable.NoTransforms, lower, upper, sstable.AssertNoBlobHandles)
	if !t.ok(err) {
		return nil
	}
	defer it.Close()
	for kv := it.SeekLT(upper, 0); kv != nil; kv = it.Prev() {
		key = append(key[:0], kv.K.UserKey...)
	}
	t.ok(it.Error())
	return key
}

func (t *tableReader) rangeDeletions() (list []rangeDeletion) {
	it, err := t.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if !t.ok(err) || it == nil {
		return nil
	}
	defer it.Close()
	for span, err := it.First(); t.ok(err) && span != nil; span, err = it.Next() {
		list = append(list, rangeDeletion{bytes.Clone(span.Start), bytes.Clone(span.End), span.LargestSeqNum()})
	}
	return list
}
