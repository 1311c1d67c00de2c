package logadapter

import (
	"context"

	"innkeeper/raftstore"
)

// GuardLog implements publicguard.Log.
type GuardLog struct{ Store *raftstore.Store }

func (l GuardLog) ReadIndex(ctx context.Context) error { return l.Store.ReadIndex(ctx) }

func (l GuardLog) Row(table, key string) (raftstore.Row, bool) {
	return l.Store.Tables().Row(table, key)
}

func (l GuardLog) Put(ctx context.Context, p raftstore.Put) (uint64, error) {
	return l.Store.Tables().Put(ctx, p)
}

func (l GuardLog) Events(after uint64, limit int) (first, last uint64, events []raftstore.Event, err error) {
	return l.Store.Events().ReadShared(after, limit)
}

func (l GuardLog) OccupiedPage(asOf uint64, app, prefix string, after raftstore.Position, limit int) ([]raftstore.OccupiedItem, *raftstore.Position, error) {
	return l.Store.Channels().OccupiedPage(asOf, app, prefix, after, limit)
}
