package cluster

import (
	"fmt"
	"strings"
	"testing"

	"innkeeper/cluster/topology"
)

// inRegions returns live members n1, n2 and so on in the given regions, all with the same goals.
func inRegions(regions string, goals Attributes) (members []Member) {
	for i, region := range strings.Fields(regions) {
		goals.Region = strings.Trim(region, "-")
		members = append(members, Member{Node: fmt.Sprint("n", i+1), State: Alive, Gossip: "addr", Attributes: goals})
	}
	return members
}

func TestTopologyProblems(t *testing.T) {
	region, eu := Attributes{Survive: topology.Region}, Attributes{PreferredRegion: "eu"}
	crashed, dissent := inRegions("eu us ap", region), inRegions("eu us ap", eu)
	crashed[2].State, dissent[1].Attributes.PreferredRegion = Dead, "us"
	for _, tc := range []struct {
		members []Member
		want    string
	}{
		{inRegions("eu us -", Attributes{}), ""},
		{inRegions("eu us ap", region), ""},
		{crashed, ""},
		{inRegions("us eu eu", region), "at least 3 regions, but the cluster has only eu, us; add nodes"},
		{inRegions("eu us ap -", region), "node.region on every node; set it on n4"},
		{inRegions("us ap us", eu), "is eu, but no node is in that region; choose one of ap, us"},
		{dissent, "on n2 is ignored"},
	} {
		got := topologyProblems(&View{Members: tc.members})
		if tc.want == "" && len(got) > 0 || tc.want != "" && (len(got) != 1 || !strings.Contains(got[0], tc.want)) {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
}

func TestPreferredLeader(t *testing.T) {
	topo := topologyOf(inRegions("us eu eu", Attributes{PreferredRegion: "eu"}))
	for _, tc := range []struct{ name, seats, cordoned, want string }{
		{"the leader is elsewhere", "sV* sV sV", "", "n2"},
		{"the leader is there", "sV sV sV*", "", ""},
		{"one has no vote", "sV* s sV", "", "n3"},
		{"one has a full disk", "sV* sV sV", "n2", "n3"},
		{"one crashed and one is stopping", "sV* xV gV", "", ""},
	} {
		seats, now := seatsOf(tc.seats)
		if got := preferredLeader(seats, topo, []string{tc.cordoned}, now+leaderCandidateAge); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
		if got := preferredLeader(seats, topo, nil, now); got != "" {
			t.Errorf("%s: %s is chosen although it has just started", tc.name, got)
		}
	}
}
