package node

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"innkeeper/archive/dump"
	"innkeeper/archive/stored"
	"innkeeper/channel/replication/replicas"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/node/internal/apps"
	"innkeeper/cmd/node/internal/storage"
	"innkeeper/raftstore"
	"innkeeper/transport/admin/control/applied"
	"innkeeper/transport/admin/control/tenancy"
	"innkeeper/transport/telemetry/meter"
	"innkeeper/transport/telemetry/meter/coverage"
)

// Restore makes the data directory of the first node of a new cluster from a backup and, unless messages is "", from a backup of messages.
// The apps of the node's configuration file are in force from the first start. Until all is written, no node starts on the directory. When
// ctx ends before, it stays empty.
func Restore(ctx context.Context, backup, messages, dataDir string) (r raftstore.Restored, n dump.Counts, err error) {
	return restore(ctx, messages, func(add raftstore.Additions) (raftstore.Restored, error) {
		return raftstore.Restore(backup, dataDir, add)
	})
}

// RestoreStream is Restore for a backup that is read from a stream. name identifies the stream in errors.
func RestoreStream(ctx context.Context, name string, backup io.Reader, messages, dataDir string) (raftstore.Restored, dump.Counts, error) {
	return restore(ctx, messages, func(add raftstore.Additions) (raftstore.Restored, error) {
		return raftstore.RestoreStream(name, cancelled{ctx, backup}, dataDir, add)
	})
}

func restore(ctx context.Context, messages string, restoreState func(raftstore.Additions) (raftstore.Restored, error)) (r raftstore.Restored, n dump.Counts, err error) {
	var from *os.File
	if messages != "" {
		if from, err = os.Open(messages); err != nil {
			return r, n, err
		}
		defer from.Close()
	}
	var selection *stored.Selection
	var recordsAllApps bool // older versions do not record the apps of files, so their messages may have an owner nevertheless
	inspect := func(level int, rows func(table string) []raftstore.Row) {
		selection = stored.NewSelection(tableRows(rows(stored.TableDeletions)), tenancy.BeingRemoved(tableRows(rows(tenancy.Table))))
		recordsAllApps = protocol.AppRemoval.SupportedBy(level)
	}
	setLevel := func(level int) { selection.IndexAppends = protocol.AppendIndex.SupportedBy(level) }
	addRows := func(node string, rows func(table string) []raftstore.Row) []raftstore.Put {
		var withMessages []string
		if recordsAllApps {
			withMessages = selection.Apps()
		}
		records, unowned := apps.Restored(func(table string) []tables.Row { return tableRows(rows(table)) }, withMessages, time.Now())
		n.Unowned = int64(unowned)
		return restoredRows(node, rows, records)
	}
	r, err = restoreState(raftstore.Additions{Inspect: inspect, Level: setLevel, Rows: addRows, Term: restoredTerm, Files: func(dir string) (err error) {
		if from != nil {
			n, err = stored.Restore(cancelled{ctx, from}, storage.MessagesDir(dir), selection)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", messages, err)
		}
		return nil
	}})
	return r, n, err
}

// cancelled ends a reader with its context.
type cancelled struct {
	ctx context.Context
	io.Reader
}

func (c cancelled) Read(b []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.Reader.Read(b)
}

// restoredRows are what a new cluster has in other words than the backup: whose apps are in force, who owns their data, and who has stored messages.
func restoredRows(node string, rows func(table string) []raftstore.Row, records []tables.Put) (puts []raftstore.Put) {
	has := func(table, key string) bool {
		return slices.ContainsFunc(rows(table), func(r raftstore.Row) bool { return r.Key == key })
	}
	for _, p := range append(applied.Restored(node, has), records...) {
		puts = append(puts, raftstore.Put(p))
	}
	puts = append(puts, raftstore.Put(coverage.RestoreMarker()))
	for _, r := range rows(replicas.Name) {
		if value := replicas.Restored(node, r.Value); value != nil {
			puts = append(puts, raftstore.Put{Table: replicas.Name, Key: r.Key, Value: value})
		}
	}
	return puts
}

// restoredTerm is the last term in which a leader of the old cluster wrote usage down: see meter.TermOf.
func restoredTerm(rows func(table string) []raftstore.Row) (term uint64) {
	for _, table := range []string{meter.TableState, meter.TableRows, meter.TablePacks, meter.TableBlocks} {
		for _, r := range rows(table) {
			term = max(term, meter.TermOf(table, r.Key))
		}
	}
	return term
}
