// Package tablestest has a partition log in memory, for tests of what reads and writes it.
package tablestest

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"innkeeper/cluster/tables"
)

// Log is a partition log of one node. Writes are applied at once; rows do not expire.
type Log struct {
	// Fail, if set, is asked before each write, and what it returns is the write's error.
	Fail func(table, key string) error

	mu      sync.Mutex
	tables  map[string]*table
	changed chan struct{}
}

type table struct {
	version uint64
	rows    map[string]tables.Row
	keys    []string // that each version changed
}

// New makes an empty log.
func New() *Log { return &Log{tables: map[string]*table{}, changed: make(chan struct{}, 1)} }

func (l *Log) table(name string) *table {
	if l.tables[name] == nil {
		l.tables[name] = &table{rows: map[string]tables.Row{}}
	}
	return l.tables[name]
}

// Row is one row.
func (l *Log) Row(table, key string) (tables.Row, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	row, ok := l.table(table).rows[key]
	return row, ok
}

// Rows are all rows of a table in the order of their keys, and its version.
func (l *Log) Rows(table string) (rows []tables.Row, version uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.table(table)
	for _, key := range slices.Sorted(maps.Keys(t.rows)) {
		rows = append(rows, t.rows[key])
	}
	return rows, t.version
}

// All returns a whole table, as a handler receives it at the start.
func (l *Log) All(table string) tables.Changes {
	rows, version := l.Rows(table)
	return tables.Changes{Written: rows, Version: version, Complete: true}
}

// Scan returns some rows in the order of their keys.
func (l *Log) Scan(table string, r tables.Range) (rows []tables.Row) {
	for _, row := range l.All(table).Written {
		if strings.HasPrefix(row.Key, r.Prefix) && row.Key > r.After && (r.Limit == 0 || len(rows) < r.Limit) {
			rows = append(rows, row)
		}
	}
	return rows
}

// ChangesAfter returns the changes of a table after a version.
func (l *Log) ChangesAfter(table string, version uint64) (tables.Changes, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.table(table)
	changes := tables.Changes{Version: t.version}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(t.keys[version:]))) {
		if row, exists := t.rows[key]; exists {
			changes.Written = append(changes.Written, row)
		} else {
			changes.Removed = append(changes.Removed, key)
		}
	}
	return changes, true
}

// TableVersion grows with each change of a table.
func (l *Log) TableVersion(table string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.table(table).version
}

// TablesChanged is sent to when a table has changed.
func (l *Log) TablesChanged() <-chan struct{} { return l.changed }

// WaitTable returns at once: what is written is applied.
func (l *Log) WaitTable(ctx context.Context, _ string, _ uint64) error { return ctx.Err() }

// ReadIndex returns at once: there is no other node.
func (l *Log) ReadIndex(ctx context.Context) error { return ctx.Err() }

// Put writes a row.
func (l *Log) Put(ctx context.Context, p tables.Put) (uint64, error) {
	return l.write(p.Table, p.Key, p.ExpireMs, func(row tables.Row, exists bool) (value []byte, err error) {
		if p.IfAbsent && exists && !bytes.Equal(row.Value, p.Value) {
			return nil, tables.ErrExists
		}
		return append([]byte{}, p.Value...), nil
	})
}

// Swap writes or removes a row that is still the one written at a version of the table; 0: that does not exist.
func (l *Log) Swap(ctx context.Context, p tables.Put, was uint64, remove bool) (uint64, error) {
	return l.write(p.Table, p.Key, p.ExpireMs, func(row tables.Row, _ bool) (value []byte, err error) {
		switch {
		case row.Version != was:
			return nil, tables.ErrExists
		case remove:
			return nil, nil
		}
		return append([]byte{}, p.Value...), nil
	})
}

// Delete removes a row.
func (l *Log) Delete(ctx context.Context, table, key string) (uint64, error) {
	return l.write(table, key, 0, func(tables.Row, bool) ([]byte, error) { return nil, nil })
}

// write replaces a row by what decide returns, nil for none.
func (l *Log) write(table, key string, expireMs int64, decide func(row tables.Row, exists bool) ([]byte, error)) (version uint64, err error) {
	if l.Fail != nil {
		if err := l.Fail(table, key); err != nil {
			return 0, err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.table(table)
	row, exists := t.rows[key]
	value, err := decide(row, exists)
	if err != nil {
		return 0, err
	}
	t.version++
	t.keys = append(t.keys, key)
	if value == nil {
		delete(t.rows, key)
	} else {
		t.rows[key] = tables.Row{Key: key, Value: value, Version: t.version, ExpireMs: expireMs}
	}
	select {
	case l.changed <- struct{}{}:
	default:
	}
	return t.version, nil
}
