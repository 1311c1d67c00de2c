package fsm

import (
	"cmp"
	"container/heap"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/btree"

	"innkeeper/cluster/wire"
)

// Bounds of what a table holds.
const (
	maxTableName  = 64
	maxTableKey   = 1 << 10
	maxTableValue = 256 << 10 // one row goes into one entry of the log
	maxTables     = 64
)

// Tables are small replicated maps for everything that is not about partitions. Rows expire by the times in the commands, so all nodes
// remove them at the same entry.
type Tables struct {
	nowMs    int64 // the newest time that a command has carried
	byName   map[string]*table
	expiries expiryHeap
}

type table struct {
	version  uint64 // increases with each change of a row
	rows     *btree.BTreeG[Row]
	recent   recentKeys
	mirrored bool // the table is part of an Image, and never changes
}

// expiry is the time at which a row expires. It is stale if the row has been rewritten or removed since.
type expiry struct {
	ms         int64
	table, key string
}

// expiryHeap is a min-heap by time.
type expiryHeap []expiry

func (d expiryHeap) Len() int { return len(d) }

func (d expiryHeap) Less(i, j int) bool { return d[i].ms < d[j].ms }

func (d expiryHeap) Swap(i, j int) { d[i], d[j] = d[j], d[i] }

func (d *expiryHeap) Push(x any) { *d = append(*d, x.(expiry)) }

func (d *expiryHeap) Pop() any {
	old := *d
	x := old[len(old)-1]
	old[len(old)-1] = expiry{}
	*d = old[:len(old)-1]
	return x
}

// TableResult is the result of a table command.
type TableResult struct {
	Version uint64 // of the table, after the command
	Exists  bool   // the command was rejected because the row has another value or version
}

func newTables() Tables { return Tables{byName: map[string]*table{}} }

func newTable() *table {
	return &table{rows: btree.NewG(16, func(a, b Row) bool { return a.Key < b.Key })}
}

// change applies one command.
func (t *Tables) change(c *TableChange) TableResult {
	t.expire(c.NowMs)
	tb := t.byName[c.Table]
	if tb == nil {
		if c.Remove {
			return TableResult{}
		}
		tb = newTable()
		t.byName[c.Table] = tb
	}
	if c.Was != nil {
		old, exists := tb.find(c.Key)
		switch {
		case !exists && c.Remove, exists && !c.Remove && slices.Equal(old.Value, c.Value):
			// The command is a retry, or changes nothing. Levels.Require in raftstore must learn that its swap did not raise the level.
			return TableResult{Version: tb.version, Exists: c.Table == TableVersions && c.Key == KeyLevel}
		case exists != (*c.Was != 0), exists && old.Version != *c.Was:
			return TableResult{Version: tb.version, Exists: true}
		}
	}
	if c.Remove {
		t.remove(tb, c.Key)
		return TableResult{Version: tb.version}
	}
	if old, exists := tb.find(c.Key); exists && c.IfAbsent {
		// The same value means a retry after a lost answer.
		return TableResult{Version: tb.version, Exists: !slices.Equal(old.Value, c.Value)}
	}
	if c.ExpireMs != 0 && c.ExpireMs <= t.nowMs {
		t.remove(tb, c.Key)
		return TableResult{Version: tb.version}
	}
	tb.version++
	tb.recent = tb.recent.with(c.Key, tb.rows.Len())
	t.set(c.Table, tb, Row{Key: c.Key, Value: slices.Clone(c.Value), ExpireMs: c.ExpireMs, Version: tb.version})
	return TableResult{Version: tb.version}
}

func (tb *table) find(key string) (Row, bool) { return tb.rows.Get(Row{Key: key}) }

func (t *Tables) set(name string, tb *table, r Row) {
	tb.rows.ReplaceOrInsert(r)
	if r.ExpireMs != 0 {
		heap.Push(&t.expiries, expiry{r.ExpireMs, name, r.Key})
		t.compactExpiries()
	}
}

func (t *Tables) remove(tb *table, key string) {
	if _, exists := tb.find(key); exists {
		tb.rows.Delete(Row{Key: key})
		tb.version++
		tb.recent = tb.recent.with(key, tb.rows.Len())
	}
}

// expire advances the clock and removes expired rows. The clock never goes back.
func (t *Tables) expire(nowMs int64) {
	t.nowMs = max(t.nowMs, nowMs)
	for len(t.expiries) > 0 && t.expiries[0].ms <= t.nowMs {
		d := heap.Pop(&t.expiries).(expiry)
		tb := t.byName[d.table]
		if r, exists := tb.find(d.key); exists && r.ExpireMs != 0 && r.ExpireMs <= t.nowMs {
			t.remove(tb, d.key)
		}
	}
}

// compactExpiries removes the stale entries of the heap once they are the majority.
func (t *Tables) compactExpiries() {
	live := 0
	for _, tb := range t.byName {
		live += tb.rows.Len()
	}
	if len(t.expiries) < 2*live+1024 {
		return
	}
	t.expiries = slices.DeleteFunc(t.expiries, func(d expiry) bool {
		r, exists := t.byName[d.table].find(d.key)
		return !exists || r.ExpireMs != d.ms
	})
	heap.Init(&t.expiries)
}

// TableView is an immutable view of a table.
type TableView struct {
	name    string
	version uint64
	rows    *btree.BTreeG[Row] // nil if the table does not exist
}

// freeze returns views of all tables, sorted by name.
func (t *Tables) freeze() []TableView {
	list := make([]TableView, 0, len(t.byName))
	for name, tb := range t.byName {
		list = append(list, tb.freeze(name))
	}
	slices.SortFunc(list, func(a, b TableView) int { return cmp.Compare(a.name, b.name) })
	return list
}

// freeze returns a view that shares the rows with the table. A later change copies only the nodes on its path.
func (tb *table) freeze(name string) TableView {
	return TableView{name: name, version: tb.version, rows: tb.cloneRows()}
}

// cloneRows returns a copy-on-write clone of the rows. It is safe for concurrent use if the table is mirrored.
//
// That depends on the internals of google/btree, so a replacement would need a new proof. The library is archived, but it parses no input,
// does no I/O, and memberlist requires it anyway. Replace it, or copy it under its Apache license, if a defect or a Go release breaks it.
func (tb *table) cloneRows() *btree.BTreeG[Row] {
	rows := tb.rows
	if tb.mirrored { // Clone writes to its receiver, but only later changes of the table would need that
		rows = new(*rows)
	}
	return rows.Clone()
}

// all yields the rows in the order of their keys.
func (f TableView) all(yield func(Row) bool) {
	if f.rows != nil {
		f.rows.Ascend(yield)
	}
}

// Row returns a row, or the zero value.
func (f TableView) Row(key string) (row Row) {
	if f.rows != nil {
		row, _ = f.rows.Get(Row{Key: key})
	}
	return row
}

// Rows returns the rows, sorted by key.
func (f TableView) Rows() []Row { return slices.Collect(f.all) }

// writeTables writes a frame with the clock, unless it is 0, and one or more frames for each table: name, uvarint version, rows.
// A row is its key, value, varint time of expiry and uvarint version.
func writeTables(fw *frameWriter, nowMs int64, list []TableView, value RowValue) {
	if nowMs != 0 {
		fw.frame(frameTables, nil, binary.AppendVarint(nil, nowMs))
	}
	for i := range list {
		head := wire.AppendBytes(nil, list[i].name)
		head = binary.AppendUvarint(head, list[i].version)
		var buf []byte
		written := false
		for r := range list[i].all {
			if value != nil && fw.err == nil {
				r.Value, fw.err = value(list[i].name, r)
			}
			buf = wire.AppendBytes(buf, r.Key)
			buf = wire.AppendBytes(buf, r.Value)
			buf = binary.AppendVarint(buf, r.ExpireMs)
			buf = binary.AppendUvarint(buf, r.Version)
			if len(buf) > frameBytesTarget {
				fw.frame(frameTable, head, buf)
				buf, written = buf[:0], true
			}
		}
		if len(buf) > 0 || !written {
			fw.frame(frameTable, head, buf)
		}
	}
}

// loadClock reads the frame with the clock.
func (t *Tables) loadClock(b []byte) error {
	d := wire.Reader{Rest: b}
	t.nowMs = d.Varint()
	return d.End()
}

// load reads a frame of a table. value may be nil.
func (t *Tables) load(b []byte, value RowValue) (err error) {
	d := wire.Reader{Rest: b}
	name, version := d.String(maxTableName), d.Uvarint()
	if d.Err != nil || name == "" {
		return fmt.Errorf("table %q: %w", name, cmp.Or(d.Err, wire.ErrShort))
	}
	tb := t.byName[name]
	if tb == nil {
		if len(t.byName) == maxTables {
			return fmt.Errorf("table %q: more than %d tables", name, maxTables)
		}
		tb = newTable()
		t.byName[name] = tb
	}
	tb.version = version
	for len(d.Rest) > 0 {
		r := Row{Key: d.String(maxTableKey), Value: d.Bytes(maxTableValue), ExpireMs: d.Varint(), Version: d.Uvarint()}
		if d.Err != nil {
			return fmt.Errorf("table %q: %w", name, d.Err)
		}
		if value != nil {
			r.Value, err = value(name, r)
		}
		if err != nil {
			return err
		}
		r.Value = slices.Clone(r.Value)
		t.set(name, tb, r)
	}
	return d.Err
}

// Row returns a row, even if it has expired since the last table command.
func (t *Tables) Row(table, key string) (Row, bool) {
	if tb := t.byName[table]; tb != nil {
		return tb.find(key)
	}
	return Row{}, false
}

// Scan passes the rows whose keys have a prefix and are greater than after to yield, in order. It includes rows that have expired since the
// last table command.
func (t *Tables) Scan(table, prefix, after string, yield func(Row) bool) {
	tb := t.byName[table]
	if tb == nil {
		return
	}
	tb.rows.AscendGreaterOrEqual(Row{Key: max(prefix, after)}, func(r Row) bool {
		return strings.HasPrefix(r.Key, prefix) && (r.Key == after || yield(r))
	})
}

// View returns a view of a table. It is empty if the table does not exist.
func (t *Tables) View(table string) TableView {
	tb := t.byName[table]
	if tb == nil {
		return TableView{name: table}
	}
	return tb.freeze(table)
}

// Version returns a number that increases with each change of a table. It is 0 for a table that has never been written.
func (t *Tables) Version(table string) uint64 {
	if tb := t.byName[table]; tb != nil {
		return tb.version
	}
	return 0
}

// Names lists the tables in order.
func (t *Tables) Names() []string { return slices.Sorted(maps.Keys(t.byName)) }

// ClockMs returns the newest time that a table command has carried.
func (t *Tables) ClockMs() int64 { return t.nowMs }

// Version returns the version of the table.
func (f TableView) Version() uint64 { return f.version }
