package tables_test

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"innkeeper/cluster/tables"
	"innkeeper/cluster/tables/tablestest"
)

func TestDifferencesRebuildTheTable(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		var c tables.Copy[string]
		log, index, seen := tablestest.New(), map[string]string{}, uint64(0)
		for range 30 {
			key, value := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(r, "key"), rapid.SampledFrom([]string{"", "bad", "x", "y"}).Draw(r, "value")
			if value == "" {
				log.Delete(t.Context(), "t", key)
			} else {
				log.Put(t.Context(), tables.Put{Table: "t", Key: key, Value: []byte(value)})
			}
			changes, _ := log.ChangesAfter("t", seen)
			switch rapid.IntRange(0, 2).Draw(r, "delivery") {
			case 0:
				continue
			case 1:
				changes = log.All("t")
			}
			for _, d := range c.Update(changes, func(row tables.Row) (string, bool) {
				if row.Version <= seen {
					r.Fatalf("%+v is decoded again", row)
				}
				return string(row.Value), string(row.Value) != "bad"
			}) {
				if old, had := index[d.Key]; had != (d.Old != nil) || had && old != *d.Old {
					r.Fatalf("%s was %q, but the difference begins at %v", d.Key, old, d.Old)
				}
				if delete(index, d.Key); d.New != nil {
					index[d.Key] = *d.New
				}
			}
			seen = changes.Version
			want := map[string]string{}
			for _, row := range log.All("t").Written {
				if string(row.Value) != "bad" {
					want[row.Key] = string(row.Value)
				}
			}
			if !maps.Equal(index, want) || !slices.Equal(slices.Sorted(c.Values()), slices.Sorted(maps.Values(want))) {
				r.Fatalf("the index is %v, want %v", index, want)
			}
		}
	})
}
