package tables

import "iter"

// Copy holds the decoded rows of a table, and turns Changes into the differences between values. Its user can therefore maintain an index
// without a second path for a complete table. The zero value is empty. It is not safe for concurrent use.
type Copy[V any] struct{ rows map[string]decoded[V] }

type decoded[V any] struct {
	version uint64
	value   *V // nil if the row cannot be decoded
}

// Difference is the change of one row. Old or New is nil if the row was or is absent, or cannot be decoded. Neither may be modified.
type Difference[V any] struct {
	Key      string
	Old, New *V
}

// Update applies changes. It decodes only the rows whose version is new.
func (c *Copy[V]) Update(changes Changes, decode func(Row) (V, bool)) (differences []Difference[V]) {
	if c.rows == nil {
		c.rows = map[string]decoded[V]{}
	}
	note := func(key string, before, after *V) {
		if before != nil || after != nil {
			differences = append(differences, Difference[V]{key, before, after})
		}
	}
	for _, key := range c.removed(changes) {
		note(key, c.rows[key].value, nil)
		delete(c.rows, key)
	}
	for _, row := range changes.Written {
		old, known := c.rows[row.Key]
		if known && old.version == row.Version {
			continue
		}
		next := decoded[V]{version: row.Version}
		if value, ok := decode(row); ok {
			next.value = &value
		}
		c.rows[row.Key] = next
		note(row.Key, old.value, next.value)
	}
	return differences
}

func (c *Copy[V]) removed(changes Changes) (keys []string) {
	if !changes.Complete {
		return changes.Removed
	}
	present := make(map[string]bool, len(changes.Written))
	for _, row := range changes.Written {
		present[row.Key] = true
	}
	for key := range c.rows {
		if !present[key] {
			keys = append(keys, key)
		}
	}
	return keys
}

// Get returns the value of a row, or nil.
func (c *Copy[V]) Get(key string) *V { return c.rows[key].value }

// Values yields the values in any order.
func (c *Copy[V]) Values() iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, row := range c.rows {
			if row.value != nil && !yield(*row.value) {
				return
			}
		}
	}
}
