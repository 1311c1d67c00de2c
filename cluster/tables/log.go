package tables

import "context"

// Log is this node's copy of the tables, and the way to change them. Reads never block, and omit rows that have expired.
type Log interface {
	Row(table, key string) (Row, bool)
	// Scan returns some rows in the order of their keys. Its cost does not depend on the other rows.
	Scan(table string, r Range) []Row
	// Rows returns a whole table in the order of its keys, and its version. If the table grows with the number of apps, call it only at
	// start-up; use Scan or a Handler afterwards.
	Rows(table string) (rows []Row, version uint64)
	// ChangesAfter returns false if the changes after the version are no longer known.
	ChangesAfter(table string, version uint64) (Changes, bool)
	// TableVersion increases with each change of a table. It is 0 for a table that has never been written.
	TableVersion(table string) uint64
	// ReadIndex returns when this node has applied what was committed before the call.
	ReadIndex(context.Context) error

	Put(context.Context, Put) (version uint64, err error)
	// Swap writes or removes a row whose version is was, where 0 means that it does not exist. Otherwise it returns ErrExists.
	Swap(ctx context.Context, p Put, was uint64, remove bool) (version uint64, err error)
	Delete(ctx context.Context, table, key string) (version uint64, err error)
}

// Range selects rows by key.
type Range struct {
	Prefix string
	After  string // only greater keys
	Limit  int    // 0 for none
}
