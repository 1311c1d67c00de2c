// Package logadapter presents the partition log to its consumers. Each of them declares its own interface and types, so that it does not
// import raftstore.
package logadapter

import (
	"context"
	"errors"

	"innkeeper/channel/event"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/raftstore"
	"innkeeper/transport/billing/quota"
	"innkeeper/transport/limits"
)

// Tables implements tables.Log and protocol.Gate.
type Tables struct{ *raftstore.Store }

// Row returns a row as this node has applied it.
func (t Tables) Row(table, key string) (tables.Row, bool) {
	r, ok := t.Store.Tables().Row(table, key)
	return tables.Row{Key: r.Key, Value: r.Value, Version: r.Version, ExpireMs: r.ExpireMs}, ok
}

// Rows returns all rows of a table as this node has applied them, and the table's version.
func (t Tables) Rows(table string) ([]tables.Row, uint64) {
	rows, version := t.Store.Tables().Rows(table)
	return tableRows(rows), version
}

// Scan implements tables.Log.
func (t Tables) Scan(table string, r tables.Range) []tables.Row {
	return tableRows(t.Store.Tables().Scan(table, r.Prefix, r.After, r.Limit))
}

// ChangesAfter implements tables.Log.
func (t Tables) ChangesAfter(table string, after uint64) (tables.Changes, bool) {
	written, removed, version, ok := t.Store.Tables().ChangesAfter(table, after)
	return tables.Changes{Written: tableRows(written), Removed: removed, Version: version}, ok
}

func tableRows(rows []raftstore.Row) []tables.Row {
	list := make([]tables.Row, len(rows))
	for i, r := range rows {
		list[i] = tables.Row{Key: r.Key, Value: r.Value, Version: r.Version, ExpireMs: r.ExpireMs}
	}
	return list
}

// Put writes a row.
func (t Tables) Put(ctx context.Context, p tables.Put) (uint64, error) {
	version, err := t.Store.Tables().Put(ctx, raftstore.Put(p))
	return version, writeError(err)
}

// Swap writes or removes a row, unless it has changed since version was.
func (t Tables) Swap(ctx context.Context, p tables.Put, was uint64, remove bool) (uint64, error) {
	version, err := t.Store.Tables().Swap(ctx, raftstore.Put(p), was, remove)
	return version, writeError(err)
}

// Delete removes a row.
func (t Tables) Delete(ctx context.Context, table, key string) (uint64, error) {
	version, err := t.Store.Tables().Delete(ctx, table, key)
	return version, writeError(err)
}

// TableVersion returns a number that increases with each change of a table.
func (t Tables) TableVersion(table string) uint64 { return t.Store.Tables().Version(table) }

// TablesChanged receives a value when a row of any table may have changed. It has one reader.
func (t Tables) TablesChanged() <-chan struct{} { return t.Store.Tables().Changed() }

// WaitTable returns when this node has applied a version of a table.
func (t Tables) WaitTable(ctx context.Context, table string, version uint64) error {
	return t.Store.Tables().Wait(ctx, table, version)
}

// Active implements protocol.Gate.
func (t Tables) Active(f protocol.Feature) bool { return t.Levels().Active(f) }

// Check implements protocol.Gate.
func (t Tables) Check(f protocol.Feature) protocol.Support { return t.Levels().Check(f) }

// Require implements protocol.Gate.
func (t Tables) Require(ctx context.Context, f protocol.Feature) error {
	return t.Levels().Require(ctx, f)
}

// MemberPage implements memberevents.Log.
func (t Tables) MemberPage(q raftstore.MemberQuery) ([]raftstore.ChannelMember, bool, error) {
	return t.Channels().MemberPage(q)
}

// LastSeq returns the sequence number of the last event.
func (t Tables) LastSeq() uint64 { return t.View().LastSeq }

// Announce implements enforcer.Log.
func (t Tables) Announce(ctx context.Context, c quota.Change) error {
	n := raftstore.Notice{Table: c.Table, Key: c.Key, Level: byte(c.Level), About: c.About, Apps: c.Apps, Text: c.Text}
	switch {
	case c.Text == "": // no app is notified
	case c.Level == limits.Exceeded:
		n.Kind = event.LimitOver
	default:
		n.Kind = event.LimitNear
	}
	return t.Events().Notify(ctx, n)
}

// writeError makes an error of raftstore match its counterpart in package tables, without changing its text.
func writeError(err error) error {
	switch {
	case errors.Is(err, raftstore.ErrExists):
		return aliasedError{err, tables.ErrExists}
	case errors.Is(err, raftstore.ErrInvalid):
		return aliasedError{err, tables.ErrInvalid}
	case errors.Is(err, raftstore.ErrUnknownOutcome), errors.Is(err, raftstore.ErrClosed):
		return &tables.Unavailable{Err: err}
	}
	return err
}

// aliasedError is an error that also matches alias.
type aliasedError struct {
	error
	alias error
}

func (e aliasedError) Unwrap() []error { return []error{e.error, e.alias} }
