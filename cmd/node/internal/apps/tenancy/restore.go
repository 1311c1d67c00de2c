package tenancy

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	"innkeeper/cluster/tables"
)

// unknownAccount is Record.Account for data without a recorded owner. No app has it.
const unknownAccount = ""

// Restored returns the records with which a cluster starts after a restore. rows are those of Table in the backup, and accounts has the
// account of each app that the backup defines. withMessages lists IDs that have restored messages.
//
// An ID may have been given to another account after the backup, so the data of every app is retained for the account that it had. The
// leader releases the ID when it finds that account's app. Messages can be newer than the backup. If it has no app for them, they are
// retained for no account, so that only the operator, or a file with the digest file, can release the ID. unowned counts those IDs.
func Restored(rows []tables.Row, accounts map[string]string, withMessages []string, file string, now time.Time) (puts []tables.Put, unowned int) {
	records := make(map[string]Record, len(accounts))
	for app := range accounts {
		records[app] = Record{}
	}
	hasMessages := map[string]bool{}
	for _, app := range withMessages {
		records[app], hasMessages[app] = Record{}, true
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
		case r.State == Idle && hasMessages[app]:
			neverRecorded := r == Record{}
			r = r.next(Retained, unknownAccount, 0)
			if neverRecorded { // otherwise the file's app may be one that was removed
				r.File = file
			}
			unowned++
		case r.State == Configured:
			r = r.next(Retained, r.Account, 0)
		case r.State == Idle || r.State == Removing:
			continue
		}
		r.SinceMs = now.UnixMilli()
		value, _ := json.Marshal(r) // plain data
		puts = append(puts, tables.Put{Table: Table, Key: app, Value: value})
	}
	return puts, unowned
}

// BeingRemoved returns the incarnation of each app whose removal has begun in the rows of Table.
func BeingRemoved(rows []tables.Row) map[string]int {
	incarnations := map[string]int{}
	for _, row := range rows {
		if r, err := decode(row); err == nil && r.State == Removing {
			incarnations[row.Key] = r.Incarnation()
		}
	}
	return incarnations
}
