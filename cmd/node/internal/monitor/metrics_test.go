package monitor

import (
	"slices"
	"testing"

	"innkeeper/cluster"
	"innkeeper/transport/admin"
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
