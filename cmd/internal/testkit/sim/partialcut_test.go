package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPartialPartitions(t *testing.T) {
	t.Parallel()
	for i, tc := range []struct {
		name  string
		nodes int
		fault Fault
	}{
		{"two followers", 3, Fault{Shape: ShapeDrop, Follower: true}},
		{"leader and follower", 3, Fault{Shape: ShapeDrop, Leader: true}},
		{"one way", 3, Fault{Shape: ShapeOneWay, Follower: true}},
		{"rejected", 3, Fault{Shape: ShapeReject, Leader: true}},
		{"lossy", 3, Fault{Shape: ShapeLossy, Follower: true}},
		{"leader reaches one node", 5, Fault{Shape: ShapeBridge, Leader: true}},
		{"chain", 5, Fault{Shape: ShapeChain}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if brief() && i != 1 {
				t.Skip("not part of the short run")
			}
			tc.fault.Name, tc.fault.For = PartialCut, 6*time.Second
			// Odd seeds use a cluster secret.
			scenario(t, uint64(i), Options{Nodes: tc.nodes, Persist: true, Hasty: true, NoHooks: true}, func(s *Sim) (*History, []Violation) {
				h, found := s.Withstand(tc.fault)
				t.Logf("longest outage %v", tallyOf(h, nil).LongestOutage)
				return h, found
			})
		})
	}
}

// Without relaying, the availability check must find that ready nodes refuse publishes, until these nodes report that they are not ready.
func TestPartialPartitionWithoutRelay(t *testing.T) {
	skipWithRace(t)
	t.Parallel()
	o := Options{Clients: -1, Persist: true, Hasty: true, NoHooks: true, NoRelay: true}
	_, found := inBubble(t, 2, o, func(s *Sim) (*History, []Violation) {
		return s.Withstand(Fault{Name: PartialCut, Shape: ShapeDrop, Follower: true, For: 20 * time.Second})
	})
	for _, want := range []string{"but a publish to partition", "cannot reach"} {
		if !slices.ContainsFunc(found, func(v Violation) bool { return v.Promise == "availability" && strings.Contains(v.What, want) }) {
			t.Errorf("no violation with %q in %v", want, found)
		}
	}
}
