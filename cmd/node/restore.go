package node

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"innkeeper/archive/dump"
	"innkeeper/archive/stored"
	channelevent "innkeeper/channel/event"
	"innkeeper/channel/replication/replicas"
	"innkeeper/cluster/protocol"
	"innkeeper/cluster/tables"
	"innkeeper/cmd/internal/datadir"
	"innkeeper/cmd/internal/version"
	"innkeeper/cmd/node/internal/apps/applied"
	"innkeeper/cmd/node/internal/recovery"
	"innkeeper/cmd/node/internal/storage"
	"innkeeper/raftstore"
	"innkeeper/transport/auth/authority"
	"innkeeper/transport/billing/meter"
	"innkeeper/transport/dispatch/rules"
)

// Restore makes the data directory of the first node of a new cluster from a backup and, unless messages is "", from a backup of messages.
// The apps of the node's configuration file are in force from the first start. Until all is written, no node starts on the directory. When
// ctx ends before, it stays empty.
func Restore(ctx context.Context, backup, messages, dataDir string) (r raftstore.Restored, n dump.Counts, err error) {
	f, err := os.Open(backup)
	if err != nil {
		return r, n, fmt.Errorf("backup: %w", err)
	}
	defer f.Close()
	return RestoreStream(ctx, backup, f, messages, dataDir)
}

// RestoreStream is Restore for a backup that is read from a stream. name identifies the stream in errors.
func RestoreStream(ctx context.Context, name string, backup io.Reader, messages, dataDir string) (raftstore.Restored, dump.Counts, error) {
	source := BackupSource{Name: name, Backup: backup, MessagesName: messages}
	if messages != "" {
		f, err := os.Open(messages)
		if err != nil {
			return raftstore.Restored{}, dump.Counts{}, err
		}
		defer f.Close()
		source.Messages = f
	}
	r, contents, err := RestoreBackup(ctx, source, RestoreOptions{DataDir: dataDir})
	return r, contents.Messages, err
}

// RestoreOptions are the options of RestoreBackup.
type RestoreOptions struct {
	DataDir string
	// Copy creates a cluster whose nodes connect only to the destinations in outbound.allow_in_copy.
	Copy bool
}

// RestoreBackup is Restore with all options. It reads the source once, and its memory does not depend on past usage or stored messages.
func RestoreBackup(ctx context.Context, source BackupSource, o RestoreOptions) (raftstore.Restored, BackupContents, error) {
	if nested := datadir.FindNested(o.DataDir); nested != nil && raftstore.IsNew(o.DataDir) {
		return raftstore.Restored{}, BackupContents{}, fmt.Errorf("restore: %w\nto replace that node, stop it, move its data elsewhere, and restore into %s; "+
			"otherwise, choose a separate directory", nested, nested.Other)
	}
	r := &restorer{backupReader: openBackup(ctx, source), asCopy: o.Copy}
	restored, err := raftstore.RestoreStream(source.Name, r.state, o.DataDir, raftstore.Additions{
		Value: r.usage.Value, Inspect: r.inspect, Level: r.setLevel, Files: r.writeFiles, Rows: r.addedRows, Term: restoredTerm,
	})
	r.contents.Info = restored.Backup
	return restored, r.contents, err
}

// restorer has the steps of a restore, which package raftstore calls in this order.
type restorer struct {
	*backupReader
	asCopy bool
	level  int
}

func (r *restorer) setLevel(level int) { r.level = level }

func (r *restorer) writeFiles(dir string) error {
	if err := r.usage.Sync(dir); err != nil {
		return err
	}
	return r.readMessages(func(from io.Reader) (dump.Counts, error) {
		return stored.Restore(from, storage.MessagesDir(dir), r.selection)
	})
}

func (r *restorer) addedRows(node string, rows func(table string) []raftstore.Row) []raftstore.Put {
	puts := append(restoredRows(node, rows, r.findOwners()), OwedRestores(rows)...)
	if r.asCopy {
		puts = append(puts, recovery.CopyRows()...)
	}
	if r.asCopy && r.level < protocol.LevelOldest { // a release that does not know copies would contact the original's backends
		puts = append(puts, raftstore.LevelRow(protocol.LevelOldest, version.Current))
	}
	return puts
}

// OwedRestores returns the rows that make rules with a date in the future report a restore or a recovery. The state must already have its
// record of the restore.
func OwedRestores(rows func(table string) []raftstore.Row) (puts []raftstore.Put) {
	var restore channelevent.Restore
	for _, row := range rows(channelevent.RestoreTable) {
		if row.Key == channelevent.RestoreKey {
			restore, _ = channelevent.DecodeRestore(row.Value) // without a time, every rule gets a row
		}
	}
	for _, p := range rules.OwedRestores(tableRows(rows(authority.TableApps)), tableRows(rows(rules.WebhookTable)), restore.TimeMs) {
		puts = append(puts, raftstore.Put(p))
	}
	return puts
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
