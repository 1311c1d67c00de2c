// Package accounts holds the accounts that operators have created, suspended or deleted, and their read-only tokens.
//
// An account ID without a record is an active, implicit account. Deleting an account keeps its record, which numbers the incarnations of the
// ID, so that the next customer with that ID inherits no usage, quota or token.
package accounts

import (
	"encoding/json"
	"iter"
	"sync"

	"innkeeper/cluster/tables"
	"innkeeper/transport/billing/cycle"
)

// Table has a Record as JSON for each account ID that was ever created, changed or deleted through the API.
const Table = "accounts"

// State is the state of an account ID.
type State string

// The states. They are stored, so never rename them.
const (
	Implicit  State = "" // the ID is unused, or only apps and limits name it
	Active    State = "active"
	Suspended State = "suspended" // its apps refuse all clients
	Deleting  State = "deleting"  // its limits and tokens are being removed
)

// Record describes an account ID. The zero value is an implicit account that has never been deleted.
type Record struct {
	State      State  `json:"state,omitempty"`
	Deletions  int    `json:"deletions,omitempty"` // that have completed
	Name       string `json:"name,omitempty"`
	CreatedMs  int64  `json:"created_ms,omitempty"`
	ModifiedMs int64  `json:"modified_ms,omitempty"`
	// FirstPlan is the plan that the account was created with. On an implicit account, it marks a creation that has not finished.
	FirstPlan string `json:"first_plan,omitempty"`
	// Cycles has the billing cycles by incarnation. A deletion keeps them, because the last statement is issued after it.
	Cycles map[int]cycle.Schedule `json:"cycles,omitempty"`
}

// Incarnation numbers the accounts that have used the ID, starting at 1.
func (r Record) Incarnation() int { return r.Deletions + 1 }

// Schedule returns the billing cycles of the current incarnation.
func (r Record) Schedule() cycle.Schedule { return r.Cycles[r.Incarnation()] }

// Read returns a record from this node's copy of the partition log, and the version of its row.
func Read(log tables.Log, id string) (r Record, version uint64, err error) {
	row, ok := log.Row(Table, id)
	if ok {
		err = json.Unmarshal(row.Value, &r)
	}
	return r, row.Version, err
}

// Explicit yields the IDs of the accounts that are not implicit in order, from the first that is greater than after.
func Explicit(log tables.Log, after string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for previous := after; ; {
			rows := log.Scan(Table, tables.Range{After: previous, Limit: 1})
			if len(rows) == 0 {
				return
			}
			r, _ := decode(rows[0])
			if previous = rows[0].Key; r.State != Implicit && !yield(previous) {
				return
			}
		}
	}
}

func decode(row tables.Row) (r Record, ok bool) {
	err := json.Unmarshal(row.Value, &r)
	return r, err == nil
}

// Records is a node's decoded copy of Table. The zero value is empty. It is safe for concurrent use.
type Records struct {
	mu   sync.RWMutex
	rows tables.Copy[Record]
}

// Update applies changes of Table, and returns the accounts that were suspended or resumed.
func (rs *Records) Update(changes tables.Changes) (changed []string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	suspended := func(r *Record) bool { return r != nil && r.State == Suspended }
	for _, d := range rs.rows.Update(changes, decode) {
		if suspended(d.Old) != suspended(d.New) {
			changed = append(changed, d.Key)
		}
	}
	return changed
}

// Of returns the record of an account ID.
func (rs *Records) Of(id string) Record {
	rs.mu.RLock()
	defer rs.mu.RUnlock()
	if r := rs.rows.Get(id); r != nil {
		return *r
	}
	return Record{}
}
