package fsm

import (
	"fmt"
	"maps"
	"testing"
)

func TestTableChangesReproduceTheTable(t *testing.T) {
	all, replica, seen := newTables(), map[string]uint64{}, uint64(0)
	for i := range 3 * recentKeysMax {
		all.change(&TableChange{Put: Put{Table: "t", Key: fmt.Sprint(i * i % 23)}, Remove: i%3 == 2})
		if i%7 != 0 {
			continue
		}
		c := all.ChangesAfter("t", seen)
		written, removed, ok := c.Written, c.Removed, c.Known
		for _, r := range written {
			replica[r.Key] = r.Version
		}
		for _, key := range removed {
			delete(replica, key)
		}
		want := map[string]uint64{}
		for _, r := range all.View("t").Rows() {
			want[r.Key] = r.Version
		}
		if seen = c.Version; !ok || len(written)+len(removed) > 7 || !maps.Equal(replica, want) {
			t.Fatalf("step %d: known %v, %d changes lead to %v, want %v", i, ok, len(written)+len(removed), replica, want)
		}
	}
	for _, version := range []uint64{1, seen + 100} {
		if all.ChangesAfter("t", version).Known {
			t.Errorf("the changes after version %d are known at version %d", version, seen)
		}
	}
}
