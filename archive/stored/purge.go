package stored

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"innkeeper/channel"
	"innkeeper/cluster/tables"
)

// Purge deletes everything that the channels of a deleted app hold, on all nodes. A node that is down does so when it returns. incarnation
// is 0 while a member cannot label publishes; the purge then covers the time up to untilMs.
//
// It also drops the app's earlier deletions, which name its channels and users, and which this one includes. It calls fence after it has
// read them. A node has hidden the messages when it has applied the returned version of TableDeletions.
func (dl *deletionLog) Purge(ctx context.Context, app string, incarnation int, untilMs int64, fence func() error) (version uint64, err error) {
	purge := channel.Forgotten{App: app, UntilMs: untilMs, Purge: true, Incarnation: incarnation}
	key := fmt.Sprintf("%s-%d", app, untilMs)
	if purge.Timeless() {
		key = fmt.Sprintf("%s.%d", app, incarnation)
	}
	rows, version := dl.Log.Rows(TableDeletions)
	if err := fence(); err != nil {
		return 0, err
	}
	if !slices.ContainsFunc(rows, func(row tables.Row) bool { return row.Key == key }) {
		value, _ := json.Marshal(purge) // plain data
		if version, err = dl.Log.Put(ctx, tables.Put{Table: TableDeletions, Key: key, Value: value, IfAbsent: true}); err != nil {
			return 0, err
		}
	}
	for _, row := range rows {
		var old channel.Forgotten
		if json.Unmarshal(row.Value, &old) != nil || row.Key == key || old.App != app || old.Incarnation > incarnation ||
			!purge.Timeless() && old.UntilMs > untilMs {
			continue
		}
		if version, err = dl.Log.Delete(ctx, TableDeletions, row.Key); err != nil {
			return 0, err
		}
	}
	return version, nil
}

// Labels has the label of new publishes for each app ID that has had a timeless purge. Other apps have none.
type Labels map[string]int

// ReadLabels derives the labels from the rows of TableDeletions.
func ReadLabels(rows []tables.Row) Labels {
	labels := Labels{}
	for _, row := range rows {
		var f channel.Forgotten
		if json.Unmarshal(row.Value, &f) == nil && f.Timeless() { // ApplyDeletions logs the errors
			labels[f.App] = max(labels[f.App], f.Incarnation+1)
		}
	}
	return labels
}

// Incarnation returns the label that an app's publishes must have. It reads the partition log directly, because a node that has just started
// can own channels before ApplyDeletions has run.
func (dl *deletionLog) Incarnation(app string) int {
	if purges := dl.Log.Scan(TableDeletions, tables.Range{Prefix: app + "."}); len(purges) > 0 { // see the keys in Purge
		return ReadLabels(purges)[app]
	}
	return 0
}
