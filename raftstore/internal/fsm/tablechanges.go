package fsm

import "slices"

// recentKeysMax bounds the changes that a small table remembers, and a larger one remembers as many as it has rows. Each remembers at least
// half of that, so a reader that has to read all rows again has missed a comparable number of changes.
const recentKeysMax = 512

// recentKeys has the key that each of a table's latest versions changed, oldest first. It is not replicated, and a snapshot omits it.
type recentKeys []string

func (r recentKeys) with(key string, rows int) recentKeys {
	if len(r) >= max(recentKeysMax, rows) {
		r = slices.Delete(r, 0, len(r)/2)
	}
	return append(r, key)
}

// withAll returns a copy that includes several versions in one step, in which some keys changed. It is valid only for a reader that sees none of
// the versions in between.
func (r recentKeys) withAll(keys []string, versions uint64, rows int) recentKeys {
	slices.Sort(keys)
	if keys = slices.Compact(keys); len(keys) == 0 || versions > uint64(max(recentKeysMax, rows)/2) || versions < uint64(len(keys)) {
		return nil
	}
	r = slices.Clone(r[max(len(r)-recentKeysMax/2, 0):])
	for i := range int(versions) {
		r = append(r, keys[i%len(keys)])
	}
	return r
}

// TableChanges describes how a table has changed. A row that expires counts as removed only when the log has dropped it.
type TableChanges struct {
	Written []Row    // ordered by key
	Removed []string // likewise
	Version uint64   // of the table now
	Known   bool     // false if the changes are no longer remembered, so that the caller has to read all rows
}

func (c *TableChanges) bytes() (n int) {
	for _, r := range c.Written {
		n += len(r.Key) + len(r.Value)
	}
	for _, key := range c.Removed {
		n += len(key)
	}
	return n
}

// ChangesAfter returns the changes of a table after a version.
func (t *Tables) ChangesAfter(table string, version uint64) TableChanges {
	tb := t.byName[table]
	if tb == nil || version > tb.version || tb.version-version > uint64(len(tb.recent)) {
		return TableChanges{}
	}
	c := TableChanges{Version: tb.version, Known: true}
	keys := slices.Clone(tb.recent[len(tb.recent)-int(tb.version-version):])
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if r, exists := tb.find(key); exists {
			c.Written = append(c.Written, r)
		} else {
			c.Removed = append(c.Removed, key)
		}
	}
	return c
}
