package cli

import (
	"strings"
	"testing"

	"innkeeper/cluster"
	"innkeeper/cluster/topology"
)

func TestStatusOfRegions(t *testing.T) {
	s := cluster.Status{Leader: "n1", LeaseMs: 1, Survive: topology.Zone, PreferredRegion: "eu", Regions: []topology.Outlook{
		{Region: "ap", Survives: true}, {Region: "eu", Reason: "no quorum"}, {Region: "us", Survives: true},
	}}
	var out strings.Builder
	if printDomains(&out, s); !strings.Contains(out.String(), "a zone; preferred region: eu\nregion ap\t") {
		t.Errorf("got:\n%s", &out)
	}
}

func TestStatusOfZones(t *testing.T) {
	s := cluster.Status{Leader: "n1", LeaseMs: 1, Zones: []topology.Outlook{
		{Zone: "a", Nodes: []string{"n1", "n2"}, Voters: 2, Reason: "1 of 3 voters would remain, and a quorum needs 2"},
		{Zone: "b", Nodes: []string{"n3"}, Voters: 1, Survives: true},
	}}
	var out strings.Builder
	printDomains(&out, s)
	want := "zone a\t2 nodes, 2 voters; the cluster would NOT survive its loss: 1 of 3 voters would remain, and a quorum needs 2\n" +
		"zone b\t1 node, 1 voter; the cluster would survive its loss\n"
	if out.String() != want {
		t.Errorf("got:\n%swant:\n%s", &out, want)
	}
}
