package sim

import "testing"

func TestSnapshotMayBeAsOfAnotherAppsEventButNoLater(t *testing.T) {
	for asOf, violations := range map[uint64]int{2: 0, 3: 1} {
		h := &History{OtherApps: map[uint64]bool{1: true, 2: true}, Snapshots: []Snapshot{{AsOf: asOf}}}
		if found := CheckPull(h); len(found) != violations {
			t.Errorf("as of %d, with a log that ends at 2: %v, want %d violations", asOf, found, violations)
		}
	}
}
