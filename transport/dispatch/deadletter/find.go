package deadletter

import (
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"innkeeper/cluster/tables"
)

// Find returns the stored letter that has the App, Rule, Source, Channel, Serial and Item of another. Its cost does not depend on the number
// of letters.
func (s *Store) Find(like Letter) (_ Letter, found bool) {
	if s.log.TableVersion(Table) == 0 {
		return Letter{}, false
	}
	row, exists := s.log.Row(Table, like.key())
	l := Letter{version: row.Version}
	found = exists && json.Unmarshal(row.Value, &l) == nil
	return l, found
}

// ByID yields the letters of an app whose IDs match, in the order of those. It decodes only the letters that it yields.
func (s *Store) ByID(app string, matches func(id string) bool) iter.Seq[Letter] {
	return func(yield func(Letter) bool) {
		rows := slices.DeleteFunc(s.log.Scan(Table, tables.Range{Prefix: app + "/"}), func(row tables.Row) bool { return !matches(idIn(row.Key)) })
		slices.SortFunc(rows, func(a, b tables.Row) int { return strings.Compare(idIn(a.Key), idIn(b.Key)) })
		for _, row := range rows {
			l := Letter{version: row.Version}
			if json.Unmarshal(row.Value, &l) == nil && !yield(l) {
				return
			}
		}
	}
}

// idIn returns the ID of a letter from the key of its row.
func idIn(key string) string { return key[strings.LastIndexByte(key, '/')+1:] }
