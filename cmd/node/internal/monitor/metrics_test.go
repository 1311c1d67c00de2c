package monitor

import (
	"slices"
	"testing"

	"innkeeper/cluster"
	"innkeeper/transport/admin"
	"innkeeper/transport/dispatch"
)

// TestEachLinkOnce has a node restart without being a member yet: its former boot is listed too.
func TestEachLinkOnce(t *testing.T) {
	got := linksOf([]cluster.MemberStatus{
		{Node: "n1", Boot: "a", Link: "self"}, {Node: "n2", Boot: "b", Link: "up"}, {Node: "n3", Boot: "c", Link: "down"},
		{Node: "n2", Boot: "d", Link: "up", State: "joining"},
	})
	if want := []admin.LinkStats{{Node: "n2", Up: true}, {Node: "n3"}}; !slices.Equal(got, want) {
		t.Errorf("links are %+v, want %+v", got, want)
	}
}

// The collector exposes innkeeper_rule_lag_seconds only for rules that have Leading set.
func TestFollowersReportTheLagOfMessageRulesOnly(t *testing.T) {
	for _, c := range []struct{ events, leader, reported bool }{
		{events: true, leader: true, reported: true},
		{events: true, leader: false, reported: false},
		{events: false, leader: false, reported: true},
	} {
		stats := rulesOf([]dispatch.RuleStatus{{App: "demo", Rule: "r"}}, c.events, c.leader)
		if stats[0].Leading != c.reported {
			t.Errorf("%+v: the statistics are %+v", c, stats[0])
		}
	}
}
