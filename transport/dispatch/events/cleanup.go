package events

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"innkeeper/cluster/tables"
	"innkeeper/transport/dispatch/internal/runner"
)

// cleanupInterval is how often the leader checks whether the cursors that Config.Keep has protected are still needed.
const cleanupInterval = time.Minute

// ruleTables have rows that belong to a cursor.
var ruleTables = []string{ParkedTable, DoubtsTable, FiltersTable}

// cleanUp drops the cursors and rows of rules that no longer exist, because a cursor keeps the log from discarding events.
func (t *term) cleanUp() {
	if !t.awaitRules() {
		return
	}
	for name := range t.config.Log.Cursors() {
		t.dropUnused(name)
	}
	if t.config.Parked != nil {
		for _, table := range ruleTables {
			rows, _ := t.config.Parked.Rows(table)
			for _, row := range rows {
				t.dropUnused(row.Key)
			}
		}
	}
	for runner.Sleep(t.Ctx, cleanupInterval) {
		for app := range t.kept.Range {
			t.reviewKept(app.(string))
		}
	}
}

// reviewKept drops the cursors of an app that Config.Keep no longer protects.
func (t *term) reviewKept(app string) {
	names, _ := t.kept.LoadOrStore(app, &sync.Map{})
	for key := range names.(*sync.Map).Range {
		name := key.(string)
		if t.serves(name) || !t.config.Keep(name) && t.awaitRules() {
			names.(*sync.Map).Delete(name)
			t.dropUnused(name)
		}
	}
}

// awaitRules waits until this node knows all existing rules. It returns false if the term ends first.
func (t *term) awaitRules() bool {
	return t.config.Settled == nil || t.config.retry(t.Ctx, "know all rules", t.config.Settled) == nil
}

// serves reports whether a rule has a cursor of that name.
func (t *term) serves(cursor string) bool {
	app, _, _ := strings.Cut(cursor, "/")
	return slices.ContainsFunc(t.runtime.Workers(app), func(w *runner.Worker) bool { return w.Rule.Cursor() == cursor })
}

// dropUnused drops a cursor and then its rows, unless they are needed. It checks that before each attempt.
func (t *term) dropUnused(name string) {
	c := t.config
	c.retry(t.Ctx, "drop cursor", func(ctx context.Context) error {
		if _, exists := c.Log.Cursor(name); !exists || ctx.Err() != nil || t.serves(name) {
			return nil
		}
		if c.Keep != nil && c.Keep(name) {
			app, _, _ := strings.Cut(name, "/")
			names, _ := t.kept.LoadOrStore(app, &sync.Map{})
			names.(*sync.Map).Store(name, nil)
			return nil
		}
		err := c.Log.DropCursor(ctx, name)
		if err == nil {
			c.Logger.Info("dropped the cursor of a removed rule", "cursor", name)
		}
		return err
	})
	for _, table := range ruleTables {
		c.retry(t.Ctx, "drop a row of a removed rule", func(ctx context.Context) error {
			row, exists := c.row(table, name)
			if _, hasCursor := c.Log.Cursor(name); !exists || hasCursor || t.serves(name) {
				return nil
			}
			_, err := c.Parked.Swap(ctx, tables.Put{Table: table, Key: name}, row.Version, true)
			return err
		})
	}
}
