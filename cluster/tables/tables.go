// Package tables is the partition log for features that store rows. Every node has a copy of every table, which features read and change
// through a [Log]. The node passes in the real log, and tests pass in tablestest.Log.
//
// The cost of a change must not depend on the other rows. A [Follower] therefore gives each [Handler] only the rows that have changed, and a
// [Copy] helps it to keep an index. The key of an app's row begins with the app's ID, so Log.Scan finds the rows of one app.
package tables

import (
	"errors"
	"slices"
)

// Row is a row of a table, as applied on this node. Value is shared: never write to it.
type Row struct {
	Key     string
	Value   []byte
	Version uint64 // of the table when the row was written
	// ExpireMs is that of the Put.
	ExpireMs int64
}

// Changes describes how a table has changed since an earlier version.
type Changes struct {
	Written []Row
	Removed []string // keys
	Version uint64   // of the table after the changes
	// Complete means that Written has all rows of the table, which replace those that the reader has.
	Complete bool
}

// Keys yields the keys of the written and the removed rows.
func (c Changes) Keys(yield func(string) bool) {
	for _, row := range c.Written {
		if !yield(row.Key) {
			return
		}
	}
	slices.Values(c.Removed)(yield)
}

// Put is a row to write.
type Put struct {
	Table, Key string
	Value      []byte
	IfAbsent   bool  // fail with ErrExists if the row exists with another value
	ExpireMs   int64 // when the row expires, Unix milliseconds by the leader's clock; 0 is never
	NoWait     bool  // return after the commit: this node may not have applied the row yet
}

// Member is a node in one of its lives: each start draws another boot id.
type Member struct{ Node, Boot string }

var (
	// ErrExists refuses a conditional write: the row exists, or changed since it was read.
	ErrExists = errors.New("the row exists already")
	// ErrInvalid refuses a row that the log does not take, such as one that is too large.
	ErrInvalid = errors.New("invalid row")
)

// Unavailable is an error of a log that did not answer in time: the outcome of the write is unknown.
type Unavailable struct{ Err error }

func (e *Unavailable) Error() string { return e.Err.Error() }
func (e *Unavailable) Unwrap() error { return e.Err }
