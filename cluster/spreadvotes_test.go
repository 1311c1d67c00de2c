package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"innkeeper/cluster/topology"
)

// zonesOf puts n1, n2 and so on into the given zones. "-" is no zone.
func zonesOf(zones []string) topology.Topology {
	var members []Member
	for i, zone := range zones {
		members = append(members, Member{Node: fmt.Sprint("n", i+1), State: Alive, Attributes: Attributes{Zone: strings.Trim(zone, "-")}})
	}
	return topologyOf(members)
}

// settleVotes applies steps until there are none, and calls after with the seats that each one leaves.
func settleVotes(seats []seat, t topology.Topology, now time.Duration, after func([]seat)) (final []seat, steps []string) {
	for len(steps) < 20 {
		step, ok := nextVoteStep(seats, t, now)
		if !ok {
			break
		}
		steps = append(steps, step.String())
		i := slices.IndexFunc(seats, func(s seat) bool { return s.ID == step.node })
		if seats[i].Voter = step.act == actPromote; step.act == actRemove {
			seats = slices.Delete(seats, i, i+1)
		}
		after(seats)
	}
	return seats, steps
}

func TestVotesSpreadAcrossZones(t *testing.T) {
	for _, tc := range []struct{ name, seats, zones, want string }{
		{"already spread", "sV* sV sV sV sV s", "a a b b c c", ""},
		{"an exchange promotes first", "sV* sV sV sV sV s s", "a a a b c b c", "promote n6, demote n3"},
		{"the leader keeps its vote", "sV sV sV* sV sV s", "a a a b c b", "promote n6, demote n2"},
		{"five cannot be spread", "sV* sV sV sV sV", "a a a b c", "demote n2, demote n3"},
		{"three do not grow into that", "sV* s s sV sV", "a a a b c", ""},
		{"until they can be spread", "sV* s s sV sV s", "a a a b c b", "promote n2, promote n6"},
		{"a replacement comes from the right zone", "sV* sV sV sV LV s s", "a a b b c a c", "remove n5, promote n7"},
		{"no replacement in the right zone", "sV* sV sV LV sV s", "a a b b c a", "remove n4, demote n2"},
		{"a restart changes nothing", "sV* sV sV lV sV s", "a a b b c a", ""},
		{"a crash changes nothing", "sV* sV sV xV sV s s", "a a a b c b c", ""},
		{"four voters still survive a zone", "sV* sV sV sV LV", "a b c d e", ""},
		{"one zone", "sV* sV sV sV LV", "a a a a a", ""},
		{"a node has no zone yet", "sV* sV sV sV sV s s", "a a a b c b -", ""},
	} {
		seats, now := seatsOf(tc.seats)
		if _, steps := settleVotes(seats, zonesOf(strings.Fields(tc.zones)), now, func([]seat) {}); strings.Join(steps, ", ") != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, steps, tc.want)
		}
	}
}

func TestVotesConvergeOnASurvivableSet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zones := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c", "d"}), 3, 15).Draw(t, "zones")
		start := rapid.IntRange(1, min(len(zones), votersMax+1)).Draw(t, "voters")
		seats, now := seatsOf("sV* " + strings.Repeat("sV ", start-1) + strings.Repeat("s ", len(zones)-start))
		voting := func(seats []seat) (ids []string) {
			for _, s := range seats {
				if s.Voter {
					ids = append(ids, s.ID)
				}
			}
			return ids
		}
		topo, fewest := zonesOf(zones), start
		seats, steps := settleVotes(seats, topo, now, func(seats []seat) { fewest = min(fewest, len(voting(seats))) })
		voters := voting(seats)
		if len(steps) > 8 || len(voters)%2 == 0 || len(voters) < 3 || !seats[0].Voter || fewest < min(start, len(voters)) {
			t.Fatalf("steps %q lead to %v, with %d voters in between", steps, voters, fewest)
		}
		if len(slices.Compact(slices.Sorted(slices.Values(zones)))) >= topology.MinDomains && !topo.KeepsQuorum(voters, len(voters)) {
			t.Fatalf("voters %v do not survive every zone", voters)
		}
	})
}

func TestGoalsNeedAMajority(t *testing.T) {
	goals := Attributes{Region: "eu", Survive: topology.Region, PreferredRegion: "eu"}
	members := []Member{{Node: "n1", State: Alive, Attributes: goals}, {Node: "n2", State: Alive}, {Node: "n3", State: Dead, Attributes: goals}}
	if got := topologyOf(members); got.Level() != topology.Zone || got.PreferredRegion != "" {
		t.Errorf("one of two live members imposes %+v", got)
	}
	members[2].State = Alive
	if got := topologyOf(members); got.Level() != topology.Region || got.PreferredRegion != "eu" {
		t.Errorf("two of three live members get %+v", got)
	}
}

// Nodes adopt their zones in a rolling restart. n1 to n3 begin as voters and end up in the same zone.
func TestZonesAreAdoptedNodeByNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		zones := map[string]string{}
		w.tweak = func(c *Config) { c.Attributes.Zone = zones[c.NodeID] }
		w.cluster(6)
		ids := w.others("")
		for i, zone := range strings.Fields("a a a b c b") {
			zones[ids[i]] = zone
			w.nodes[ids[i]].leave()
			w.start(ids[i], 6)
			w.await(30*time.Second, "all serve", func() bool { return w.serving(ids...) })
		}
		w.await(30*time.Second, "votes and followers are spread", func() bool {
			s := w.nodes["n1"].Status()
			return len(s.Zones) == 3 && !slices.ContainsFunc(s.Zones, func(o topology.Outlook) bool { return !o.KeepsQuorum }) &&
				!slices.ContainsFunc(s.Table, func(p SlotStatus) bool { return zones[p.Owner] == zones[p.Follower] })
		})
		w.check()
	})
}
