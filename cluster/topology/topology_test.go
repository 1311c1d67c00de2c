package topology

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"innkeeper/cluster/ring"
)

// layout builds a topology from words such as "a" (a zone), "eu/a" or "-" (no location). The nodes are n1, n2 and so on.
func layout(spec string) (t Topology, nodes []string) {
	t.Locations = map[string]Location{}
	for i, word := range strings.Fields(spec) {
		node := fmt.Sprint("n", i+1)
		nodes = append(nodes, node)
		if region, zone, ok := strings.Cut(word, "/"); ok {
			t.Locations[node] = Location{region, zone}
		} else if word != "-" {
			t.Locations[node] = Location{Zone: word}
		}
	}
	return t, nodes
}

func drawLayout(t *rapid.T, words ...string) (Topology, []string) {
	return layout(strings.Join(rapid.SliceOfN(rapid.SampledFrom(words), 2, 15).Draw(t, "locations"), " "))
}

func (t Topology) placed(table ring.Table, nodes []string) ring.Table {
	return table.Apply(t.Place(table, nodes, nil, nil))
}

func emptyTable(n int) ring.Table { return ring.Table{Slots: make([]ring.Slot, n)} }

func TestFollowersAreInAnotherDomain(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topo, nodes := drawLayout(t, "eu/a", "eu/b", "eu/c", "us/a", "us/b", "ap/a", "-")
		topo.Survive = rapid.SampledFrom([]Level{Zone, Region}).Draw(t, "survive")
		table := topo.placed(emptyTable(32), nodes)
		blind := Topology{}.placed(emptyTable(32), nodes)
		together := func(a, b string) bool { // not Topology.Together, on which placement relies
			x, y := topo.Locations[a], topo.Locations[b]
			return x != Location{} && (x == y || topo.Survive == Region && x.Region == y.Region)
		}
		for part, slot := range table.Slots {
			possible := slices.ContainsFunc(nodes, func(n string) bool { return n != slot.Owner && !together(slot.Owner, n) })
			if slot.Follower == "" || slot.Follower == slot.Owner || possible && together(slot.Owner, slot.Follower) {
				t.Fatalf("partition %d: %+v", part, slot)
			}
			if slot.Owner != blind.Slots[part].Owner {
				t.Fatalf("locations changed the owner of partition %d", part)
			}
		}
		if again := topo.Place(table, nodes, nil, nil); len(again) > 0 {
			t.Fatalf("placement is not stable: %+v", again)
		}
		for _, c := range topo.Place(table, nodes, map[string]bool{"n1": true}, nil) {
			if !c.Bump || c.Owner != "n1" || c.Follower != table.Slots[c.Part].Follower {
				t.Fatalf("a restart of n1 causes %+v", c)
			}
		}
	})
}

func TestNoZoneHasBothCopiesOfAPartition(t *testing.T) {
	topo, nodes := layout("a b c a b c")
	for part, slot := range topo.placed(emptyTable(256), nodes).Slots {
		if zone := topo.Locations[slot.Owner].Zone; slot.Follower == "" || topo.Locations[slot.Follower].Zone == zone {
			t.Fatalf("partition %d is lost with zone %s: %+v", part, zone, slot)
		}
	}
}

func TestEveryPrefixOfReplicasCoversTheMostZones(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topo, nodes := drawLayout(t, "a", "b", "c", "d")
		zones := map[Location]bool{}
		for _, at := range topo.Locations {
			zones[at] = true
		}
		order := topo.Replicas(rapid.Uint32().Draw(t, "partition"), nodes[:1], nodes)
		if !slices.Equal(slices.Sorted(slices.Values(order)), slices.Sorted(slices.Values(nodes[1:]))) {
			t.Fatalf("order %v", order)
		}
		covered := map[Location]bool{topo.Locations[nodes[0]]: true}
		for i, node := range order {
			if covered[topo.Locations[node]] = true; len(covered) != min(i+2, len(zones)) {
				t.Fatalf("%v covers %d zones", order[:i+1], len(covered))
			}
		}
	})
}

func TestOnlyAffectedReplicasMove(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topo, nodes := drawLayout(t, "a", "b", "c", "-")
		last := nodes[len(nodes)-1]
		without, with := nodes[:len(nodes)-1], nodes
		unlabelled := Topology{Locations: maps.Clone(topo.Locations)}
		delete(unlabelled.Locations, last)
		before, full := topo.placed(emptyTable(64), without), topo.placed(emptyTable(64), with)
		for name, step := range map[string][2]ring.Table{
			"join":  {before, topo.placed(before, with)},
			"leave": {full, topo.placed(full, without)},
			"label": {unlabelled.placed(full, with), full},
		} {
			for part, was := range step[0].Slots {
				is := step[1].Slots[part]
				if was.Owner == is.Owner && was.Follower != is.Follower && !slices.Contains([]string{was.Owner, was.Follower, is.Follower}, last) {
					t.Fatalf("%s of %s: partition %d went from %+v to %+v", name, last, part, was, is)
				}
			}
		}
	})
}

func TestReplicasAreBalanced(t *testing.T) {
	const partitions = 4096
	for _, spec := range []string{"a b c", "a a b b c c", "a a a b b b c c c", "a a a a a b b b b b c c c c c", "a - - - - -"} {
		topo, nodes := layout(spec)
		replicas := map[string]int{}
		for _, slot := range topo.placed(emptyTable(partitions), nodes).Slots {
			replicas[slot.Follower]++
		}
		for _, node := range nodes {
			if share := float64(replicas[node]*len(nodes)) / partitions; share < 0.8 || share > 1.2 {
				t.Errorf("%s: %s has %.2f times its share of replicas", spec, node, share)
			}
		}
	}
}

func TestWithoutLocationsNothingChanges(t *testing.T) {
	_, nodes := layout("- - - - - -")
	table := emptyTable(64)
	if got, want := (Topology{}).Place(table, nodes, nil, nil), ring.Place(table, nodes, nil, nil); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	order := ring.Order(7, nodes)
	if got := (Topology{}).Replicas(7, order[:1], nodes); !slices.Equal(got, order[1:]) {
		t.Errorf("got %v, want %v", got, order[1:])
	}
	if got := (Topology{}).Voters(nil, nodes, 5); got != nil {
		t.Errorf("voters %v", got)
	}
}

func TestRegions(t *testing.T) {
	topo, nodes := layout("eu/a eu/b eu/c us/a us/b ap/a ap/b")
	topo.PreferredRegion = "eu"
	for _, survive := range []Level{Zone, Region} {
		topo.Survive = survive
		for part, slot := range topo.placed(emptyTable(64), nodes).Slots {
			if !topo.Preferred(slot.Owner) || topo.Preferred(slot.Follower) != (survive == Zone) {
				t.Fatalf("surviving a %s, partition %d is at %+v", survive, part, slot)
			}
		}
	}
	if got := topo.Owners(nodes[3:]); !slices.Equal(got, nodes[3:]) {
		t.Errorf("without the preferred region, the owners are %v", got)
	}
	delete(topo.Locations, "n7")
	if got := topo.Owners(nodes); !slices.Equal(got, nodes) {
		t.Errorf("while a node has no region, the owners are %v", got)
	}
}

func TestVoters(t *testing.T) {
	for _, tc := range []struct {
		spec    string
		survive Level
		want    string
	}{
		{"a a a b b b c c c", Zone, "n1 n2 n4 n5 n7"},
		{"a a a b c", Zone, "n1 n4 n5"},
		{"a a b c", Zone, "n1 n3 n4"},
		{"a a a a b b", Zone, "n1 n2 n3 n5 n6"},
		{"a a a a a a", Zone, "n1 n2 n3 n4 n5"},
		{"a a a b c -", Zone, ""},
		{"a b", Zone, ""},
		{"us/a us/b us/c ap/a ap/b eu/a eu/b eu/c", Zone, "n1 n2 n6 n7 n8"},
		{"us/a us/b us/c ap/a ap/b eu/a eu/b eu/c", Region, "n1 n2 n4 n6 n7"},
	} {
		topo, nodes := layout(tc.spec)
		topo.Survive, topo.PreferredRegion = tc.survive, "eu"
		if got := strings.Join(slices.Sorted(slices.Values(topo.Voters(nil, nodes, 5))), " "); got != tc.want {
			t.Errorf("%s, surviving a %s: got %q, want %q", tc.spec, tc.survive, got, tc.want)
		}
	}
}

func TestAssess(t *testing.T) {
	for _, tc := range []struct {
		name, spec, down string
		copies           [][]string
		want             string
	}{
		{"spread", "a a b b c c", "", [][]string{{"n1", "n3"}, {"n6", "n2"}}, ""},
		{"copies share a zone", "a a b b c c", "", [][]string{{"n1", "n2"}, {"n6", "n2"}}, "a: 1 of 2 partitions have no in-sync copy elsewhere"},
		{"a voter is down", "a a b b c c", "n1", nil, "b: 2 of 5 voters would remain, and a quorum needs 3"},
		{"two zones", "a a a b b b", "", nil, "a: 2 of 5 voters would remain, and a quorum needs 3"},
		{"a node without a zone", "a a b b c -", "", [][]string{{"n5", "n6"}},
			"c: 1 of 1 partitions have no in-sync copy elsewhere; the location of 1 of 6 nodes is incomplete, so they count as lost too"},
		{"equal names in different regions", "eu/a eu/a us/a us/a ap/a ap/a", "", [][]string{{"n1", "n3"}}, ""},
	} {
		topo, nodes := layout(tc.spec)
		running := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return node == tc.down })
		outlooks := topo.Assess(Zone, State{Running: running, Voters: nodes[:5], Copies: tc.copies})
		var got []string
		for _, o := range outlooks {
			if !o.Survives {
				got = append(got, o.Name()+": "+o.Reason)
			}
		}
		if len(outlooks) < 2 || strings.Join(got, "\n") != tc.want {
			t.Errorf("%s: %d zones, got %q, want %q", tc.name, len(outlooks), got, tc.want)
		}
	}
}
