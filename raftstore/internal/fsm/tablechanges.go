package fsm

import "slices"

// recentKeysMax bounds the changes that a table remembers. It remembers at least half as many.
const recentKeysMax = 512

// recentKeys has the key that each of a table's latest versions changed, oldest first. It is not replicated, and a snapshot omits it.
type recentKeys []string

func (r recentKeys) with(key string) recentKeys {
	if len(r) == recentKeysMax {
		r = slices.Delete(r, 0, recentKeysMax/2)
	}
	return append(r, key)
}

// TableChanges describes how a table has changed. A row that expires counts as removed only when the log has dropped it.
type TableChanges struct {
	Written []Row    // ordered by key
	Removed []string // likewise
	Version uint64   // of the table now
	Known   bool     // false if the changes are no longer remembered, so that the caller has to read all rows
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
			c.Written = append(c.Written, Row{Key: key, Value: r.value, ExpireMs: r.expireMs, Version: r.version})
		} else {
			c.Removed = append(c.Removed, key)
		}
	}
	return c
}
