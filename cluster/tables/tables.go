// Package tables is the partition log as the features of the edge see it: rows of tables that every node has a replica of,
// and the members of the cluster. It holds the values and errors that those features share; each of them declares the
// methods that it needs. The node passes in the real log, tests pass in tablestest.Log.
//
// A [Follower] keeps a node up to date with tables, and knows when all members are.
package tables

import "errors"

// Row is a row of a table, as applied on this node. Value is shared: never write to it.
type Row struct {
	Key     string
	Value   []byte
	Version uint64 // of the table when the row was written
}

// Changes describes how a table has changed since an earlier version.
type Changes struct {
	Written []Row
	Removed []string // keys
	Version uint64   // of the table after the changes
	// Complete means that Written has all rows of the table, which replace those that the reader has.
	Complete bool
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
