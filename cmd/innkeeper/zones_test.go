package main

import (
	"strings"
	"testing"

	"innkeeper/cluster"
	"innkeeper/cluster/topology"
)

func TestRelayedLinkIsAProblem(t *testing.T) {
	s := cluster.Status{Node: "n1", Leader: "n3", LeaseMs: 1, Members: []cluster.MemberStatus{{Node: "n2", State: "alive", Link: "up", Via: "n3"}}}
	if word, problems := verdict(s); word != "degraded" || len(problems) != 1 || !strings.Contains(problems[0], "n1 reaches n2 only through n3") {
		t.Errorf("the cluster is %s: %q", word, problems)
	}
}

func TestStatusOfRegions(t *testing.T) {
	s := cluster.Status{Leader: "n1", LeaseMs: 1, Survive: topology.Zone, PreferredRegion: "eu", Regions: []topology.Outlook{
		{Region: "ap", Survives: true}, {Region: "eu", Reason: "no quorum"}, {Region: "us", Survives: true},
	}}
	var out strings.Builder
	if printDomains(&out, s); !strings.Contains(out.String(), "a zone; preferred region: eu\nregion ap\t") {
		t.Errorf("got:\n%s", &out)
	}
	if _, problems := verdict(s); len(problems) > 0 {
		t.Errorf("a cluster that has to survive only a zone has problems: %q", problems)
	}
	s.Survive, s.TopologyProblems = topology.Region, []string{"invalid"}
	if _, problems := verdict(s); len(problems) != 2 || !strings.Contains(problems[1], "loss of region eu;") {
		t.Errorf("problems: %q", problems)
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
	if word, problems := verdict(s); word != "healthy" {
		t.Errorf("two zones cannot do better, but the cluster is %s: %q", word, problems)
	}
	s.Zones = append(s.Zones, topology.Outlook{Zone: "c", Survives: true})
	if word, problems := verdict(s); word != "degraded" || len(problems) != 1 || !strings.Contains(problems[0], "loss of zone a;") {
		t.Errorf("with three zones, the cluster is %s: %q", word, problems)
	}
}
