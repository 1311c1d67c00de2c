package stored

import (
	"context"
	"encoding/json"
	"fmt"

	"innkeeper/channel"
	"innkeeper/cluster/tables"
)

// Purge deletes everything that the channels of a deleted app hold up to a time, on all nodes. A node that is down does so when it returns.
// It also drops the app's earlier deletions, which name its channels and users, and which this one includes.
// A node has hidden the messages when it has applied the returned version of TableDeletions.
func (dl *deletionLog) Purge(ctx context.Context, app string, untilMs int64) (version uint64, err error) {
	value, _ := json.Marshal(channel.Forgotten{App: app, UntilMs: untilMs, Purge: true}) // plain data
	key := fmt.Sprintf("%s-%d", app, untilMs)
	version, err = dl.Log.Put(ctx, tables.Put{Table: TableDeletions, Key: key, Value: value, IfAbsent: true})
	if err != nil {
		return 0, err
	}
	rows, _ := dl.Log.Rows(TableDeletions)
	for _, row := range rows {
		var old channel.Forgotten
		if json.Unmarshal(row.Value, &old) != nil || row.Key == key || old.App != app || old.UntilMs > untilMs {
			continue
		}
		if version, err = dl.Log.Delete(ctx, TableDeletions, row.Key); err != nil {
			return 0, err
		}
	}
	return version, nil
}
