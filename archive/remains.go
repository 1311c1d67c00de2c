package archive

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// remains is the readable part of a quarantined database. It is read from the tables and WAL files directly, so it does not depend on
// the MANIFEST.
type remains struct {
	files   FS
	options sstable.ReaderOptions

	names     map[uint64]Channel // by number; each name is stored in two rows
	states    map[uint64]record
	notes     map[uint64]record
	marks     map[string]record
	commit    commitRow
	truncated bool // commits are missing from the WAL

	tables    []*remainingTable // those with publishes, by first key
	logged    []record          // the publishes in the WAL, sorted
	deletions map[uint64][]rangeDeletion
	err       error // of entries
}

type remainingTable struct {
	path        string
	first, last []byte // keys of publishes; last is set when entries has passed the table
	onlyEntries bool   // no other row depends on the file
}

func compareRecords(a, b *record) int {
	return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(b.seq, a.seq))
}

func numberOf(key []byte) uint64 { return binary.BigEndian.Uint64(key[1:]) }

// readRemains loads all rows except the publishes in tables.
func readRemains(opt *Options, dir string) (*remains, error) {
	r := &remains{
		files: opt.FS, options: readerOptions(opt),
		names: map[uint64]Channel{}, states: map[uint64]record{}, notes: map[uint64]record{}, marks: map[string]record{},
		deletions: map[uint64][]rangeDeletion{},
	}
	paths, err := listFiles(r.files, dir, tableSuffix)
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		if err := readTable(r.files, path, r.options, func(t *tableReader) { r.addTable(path, t) }); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(r.tables, func(a, b *remainingTable) int { return bytes.Compare(a.first, b.first) })

	logged, err := readWALs(r.files, dir, r.commit.number)
	if err != nil {
		return nil, err
	}
	for _, batch := range logged.batches {
		r.addBatch(batch)
	}
	slices.SortFunc(r.logged, func(a, b record) int { return compareRecords(&a, &b) })

	durable, err := readWatermark(r.files, dir)
	if err != nil && !errors.Is(err, errWatermark) {
		return nil, err
	}
	// A gap alone proves no loss: the table with the commit row may be unreadable. The checksum decides that.
	r.truncated = err != nil || r.commit.number == 0 || r.commit.number < durable
	return r, nil
}

func (r *remains) addTable(path string, t *tableReader) {
	table := &remainingTable{path: path, onlyEntries: true}
	for _, kind := range []byte{rowChannel, rowMark, rowName, rowNotes, rowCommit, rowState} {
		for row := range t.records([]byte{kind}, []byte{kind + 1}) {
			table.onlyEntries = false
			r.addRow(row)
		}
	}
	for _, d := range t.rangeDeletions() {
		table.onlyEntries = false
		r.addDeletion(d)
	}
	for row := range t.records([]byte{rowEntry}, []byte{rowEntry + 1}) {
		table.first = bytes.Clone(row.key)
		r.tables = append(r.tables, table)
		break
	}
}

func (r *remains) addBatch(batch []byte) {
	rows := batchrepr.Read(batch)
	for seq := batchrepr.ReadSeqNum(batch); ; seq++ {
		kind, key, value, ok, _ := rows.Next()
		switch {
		case !ok:
			return
		case kind == pebble.InternalKeyKindRangeDelete:
			r.addDeletion(rangeDeletion{key, value, seq})
		case key[0] == rowEntry:
			r.logged = append(r.logged, newRecord(key, value, seq, kind))
		default:
			r.addRow(newRecord(key, value, seq, kind))
		}
	}
}

// addDeletion relies on the writer, whose range deletions never span two channels.
func (r *remains) addDeletion(d rangeDeletion) {
	if len(d.start) >= 9 && d.start[0] == rowEntry {
		r.deletions[numberOf(d.start)] = append(r.deletions[numberOf(d.start)], d)
	}
}

func (r *remains) addRow(row record) {
	switch row.key[0] {
	case rowChannel:
		if c, err := parseChannel(row.key); err == nil && !row.deleted && len(row.value) == 8 {
			r.names[binary.BigEndian.Uint64(row.value)] = c
		}
	case rowName:
		if c, err := parseChannel(row.value); err == nil && !row.deleted {
			r.names[numberOf(row.key)] = c
		}
	case rowState:
		keepNewest(r.states, numberOf(row.key), row)
	case rowNotes:
		keepNewest(r.notes, numberOf(row.key), row)
	case rowMark:
		keepNewest(r.marks, string(row.key[1:]), row)
	case rowCommit:
		if c := decodeCommit(row.value); c.number > r.commit.number {
			r.commit = c
		}
	}
}

func keepNewest[K comparable](rows map[K]record, key K, row record) {
	if old, ok := rows[key]; !ok || old.seq < row.seq {
		rows[key] = record{value: bytes.Clone(row.value), seq: row.seq, deleted: row.deleted}
	}
}

// state returns false if the row of the channel is deleted or lost.
func (r *remains) state(number uint64) (state, bool) {
	row, ok := r.states[number]
	if !ok || row.deleted {
		return state{}, false
	}
	st, err := decodeState(row.value)
	_ = st.decodeNotes(r.notes[number].value) // most channels have none
	return st, err == nil
}

// checksums returns the contributions of the marks and of the state rows to commitRow.checksum.
func (r *remains) checksums() (marks, states uint64) {
	for name, row := range r.marks {
		if !row.deleted {
			marks += markDigest(name, row.value)
		}
	}
	for number := range r.states {
		st, _ := r.state(number)
		states += st.Digest
	}
	return marks, states
}

// cursor is a position in one sorted source of records.
type cursor struct {
	record
	next func() (record, bool)
	stop func()
}

// entries yields the newest version of each publish that is not deleted, in key order, starting at a channel number. It is a k-way merge
// that opens each table when the merge reaches it. Check r.err afterwards.
func (r *remains) entries(from uint64) iter.Seq[record] {
	return func(yield func(record) bool) {
		lower := numberKey(rowEntry, from)
		var open []*cursor // sorted
		defer func() {
			for _, c := range open {
				c.stop()
			}
		}()
		advance := func(c *cursor) {
			var ok bool
			if c.record, ok = c.next(); ok {
				i, _ := slices.BinarySearchFunc(open, c, func(a, b *cursor) int { return compareRecords(&a.record, &b.record) })
				open = slices.Insert(open, i, c)
			}
		}
		add := func(source iter.Seq[record]) {
			c := new(cursor)
			c.next, c.stop = iter.Pull(source)
			advance(c)
		}
		add(slices.Values(r.logged))
		var previous []byte
		for waiting := r.tables; r.err == nil && len(open)+len(waiting) > 0; {
			if len(waiting) > 0 && (len(open) == 0 || bytes.Compare(waiting[0].first, open[0].key) <= 0) {
				add(r.tableEntries(waiting[0], lower))
				waiting = waiting[1:]
				continue
			}
			c := open[0]
			if !bytes.Equal(c.key, previous) && bytes.Compare(c.key, lower) >= 0 {
				previous = append(previous[:0], c.key...)
				if !r.isDeleted(&c.record) && !yield(c.record) {
					return
				}
			}
			open = slices.Delete(open, 0, 1)
			advance(c)
		}
	}
}

func (r *remains) isDeleted(row *record) bool {
	return row.deleted || slices.ContainsFunc(r.deletions[numberOf(row.key)], func(d rangeDeletion) bool { return d.covers(row) })
}

func (r *remains) tableEntries(table *remainingTable, lower []byte) iter.Seq[record] {
	return func(yield func(record) bool) {
		last := bytes.Clone(table.first)
		err := readTable(r.files, table.path, r.options, func(t *tableReader) {
			for row := range t.records(lower, []byte{rowEntry + 1}) {
				if last = append(last[:0], row.key...); !yield(row) {
					return
				}
			}
			table.last = last
		})
		r.err = cmp.Or(r.err, err)
	}
}

// removeCopied deletes the tables that hold nothing but publishes of channels before a number, so that a salvage needs little extra space.
func (r *remains) removeCopied(before uint64) error {
	for _, table := range r.tables {
		if table.onlyEntries && table.last != nil && numberOf(table.last) < before {
			if err := r.files.Remove(table.path); err != nil {
				return err
			}
			table.last = nil
		}
	}
	return nil
}

// salvageMarks returns the readable marks of a quarantined database.
func salvageMarks(opt *Options, dir string) (map[string][]byte, error) {
	r, err := readRemains(opt, dir)
	if err != nil {
		return nil, err
	}
	marks := map[string][]byte{}
	for name, row := range r.marks {
		if !row.deleted {
			marks[name] = append([]byte{}, row.value...)
		}
	}
	return marks, nil
}
