// Package tenancy makes an app's data begin and end with the app.
//
// All state is keyed by the app's ID, and the successive apps that use one ID are its incarnations. Only one of them has data at a time: a
// deletion reserves the ID in the partition log, the leader removes the app from every [Store] of the registry, and only then can the next
// incarnation begin. An app that disappears from the configuration keeps its ID and its data for [RetentionPeriod].
//
//   - record.go: the row of an app ID, and each node's copy of all rows.
//   - claim.go: whether an app of a file is the one whose data an ID has.
//   - registry.go: the stores that hold an app's data.
//   - service.go: the requests that begin a removal or wait for it.
//   - files.go: the decisions about apps from configuration files, and the one rule for erasing data without a command.
//   - restore.go: the records of a cluster that is restored from a backup.
//   - leader.go: the leader's loop, which carries out removals.
package tenancy

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/cluster/tables"
)

// Table has a Record as JSON for each app ID that is in the configuration or has ever been deleted.
const Table = "incarnations"

// RetentionPeriod is how long the data of an app is kept after the app has disappeared from the configuration.
const RetentionPeriod = 7 * 24 * time.Hour

// State is the state of an app ID.
type State string

// The states. They are stored, so never rename them.
const (
	Idle       State = ""           // the ID is unused, or belongs to an app that was created at run time
	Configured State = "configured" // the app is in the configuration
	Retained   State = "retained"   // its data is kept until the configuration has it again
	Deleted    State = "deleted"    // only read: 0.5 to 0.10 stored it for a deleted app whose data they could not remove yet
	Removing   State = "removing"   // its data is being removed
)

// Record describes an app ID. The zero value is an ID that has never been deleted.
type Record struct {
	State    State    `json:"state,omitempty"`
	Removals int      `json:"removals,omitempty"` // that have completed
	Account  string   `json:"account,omitempty"`  // of the app, or of the previous incarnation while the state is Idle
	SinceMs  int64    `json:"since_ms,omitempty"` // when the ID was reserved
	Progress Progress `json:"progress,omitzero"`

	// Keys is Claim.Keys of an app in the state Configured, if it is known.
	Keys string `json:"keys,omitempty"`
	// File is set for restored messages without a recorded owner. It is the digest of the apps in the nodes' files at the time of the backup.
	// If a file with that digest has the ID, its app is the owner.
	File string `json:"file,omitempty"`
	// Unused means, in the state Deleted, that a leader has seen that no app has the ID. Otherwise a release that ignored this table may
	// have served a new app with the ID.
	Unused bool `json:"unused,omitempty"`

	version uint64 // of the row
}

// Progress says where a removal is waiting.
type Progress struct {
	Done   int    `json:"done"` // steps
	Total  int    `json:"total"`
	Step   string `json:"step"`
	Detail string `json:"detail,omitempty"`
}

func (p Progress) String() string {
	if p.Total == 0 {
		return "in progress"
	}
	return fmt.Sprintf("step %d of %d, %s: %s", p.Done+1, p.Total, p.Step, p.Detail)
}

// Incarnation numbers the apps that have used the ID, starting at 1.
func (r Record) Incarnation() int { return r.Removals + 1 }

// Reserved reports whether the ID has data but no app.
func (r Record) Reserved() bool {
	return r.State == Retained || r.State == Deleted || r.State == Removing
}

// next returns the record in another state.
func (r Record) next(state State, account string, sinceMs int64) Record {
	return Record{State: state, Removals: r.Removals, Account: account, SinceMs: sinceMs, version: r.version}
}

func decode(row tables.Row) (Record, error) {
	r := Record{version: row.Version}
	if err := json.Unmarshal(row.Value, &r); err != nil {
		return Record{}, fmt.Errorf("cannot decode the incarnation of app %q: %w", row.Key, err)
	}
	return r, nil
}

// Records is a node's copy of Table. The zero value is empty. It is safe for concurrent use, but calls of Update must not overlap.
type Records struct {
	all      sync.Map                 // app ID → Record
	reserved atomic.Pointer[[]string] // in order; immutable
	version  atomic.Uint64            // of Table, which reserved includes
}

// Update applies changes of Table, and returns the app IDs whose reservations have changed. It skips rows that cannot be decoded; every
// request that would change such a row fails.
func (rs *Records) Update(changes tables.Changes) (changed []string) {
	removed := changes.Removed
	if changes.Complete {
		present := make(map[string]bool, len(changes.Written))
		for _, row := range changes.Written {
			present[row.Key] = true
		}
		for app := range rs.all.Range {
			if !present[app.(string)] {
				removed = append(removed, app.(string))
			}
		}
	}
	note := func(app string, was, is Record) {
		if (was.Reserved() || is.Reserved()) && (was.State != is.State || was.Account != is.Account) {
			changed = append(changed, app)
		}
	}
	for _, row := range changes.Written {
		if was := rs.Of(row.Key); was.version != row.Version {
			is, _ := decode(row)
			rs.all.Store(row.Key, is)
			note(row.Key, was, is)
		}
	}
	for _, app := range removed {
		note(app, rs.Of(app), Record{})
		rs.all.Delete(app)
	}
	if len(changed) > 0 {
		reserved := slices.Concat(rs.Reserved(), changed)
		slices.Sort(reserved)
		rs.reserved.Store(new(slices.DeleteFunc(slices.Compact(reserved), func(app string) bool { return !rs.Of(app).Reserved() })))
	}
	rs.version.Store(changes.Version)
	return changed
}

// Of returns the record of an app ID. It never blocks.
func (rs *Records) Of(app string) Record {
	found, _ := rs.all.Load(app)
	r, _ := found.(Record)
	return r
}

// Reserved returns the reserved app IDs in order.
func (rs *Records) Reserved() []string {
	if reserved := rs.reserved.Load(); reserved != nil {
		return slices.Clone(*reserved)
	}
	return nil
}

// Configured returns the IDs in the states Configured and Retained, in any order.
func (rs *Records) Configured() (apps []string) {
	for app, r := range rs.all.Range {
		if state := r.(Record).State; state == Configured || state == Retained {
			apps = append(apps, app.(string))
		}
	}
	return apps
}
