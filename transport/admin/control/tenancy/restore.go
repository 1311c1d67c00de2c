package tenancy

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/tables"
)

// Restored returns the records with which a cluster starts after a restore. rows are those of Table in the backup, and accounts has the
// account of each app that the backup defines.
//
// An ID may have been given to another account after the backup, so the data of every app is retained for the account that it had. The
// leader releases the ID when it finds that account's app.
func Restored(rows []tables.Row, accounts map[string]string, now time.Time) (puts []tables.Put) {
	records := make(map[string]Record, len(accounts))
	for app := range accounts {
		records[app] = Record{}
	}
	for _, row := range rows {
		r, err := decode(row)
		if records[row.Key] = r; err != nil {
			delete(records, row.Key) // every request that would change it fails
		}
	}
	for _, app := range slices.Sorted(maps.Keys(records)) {
		r := records[app]
		switch account, defined := accounts[app]; {
		case r.State == Idle && defined:
			r = r.next(Retained, account, 0)
		case r.State == Configured:
			r = r.next(Retained, r.Account, 0)
		case r.State == Idle || r.State == Removing:
			continue
		}
		r.SinceMs = now.UnixMilli()
		value, _ := json.Marshal(r) // plain data
		puts = append(puts, tables.Put{Table: Table, Key: app, Value: value})
	}
	return puts
}
