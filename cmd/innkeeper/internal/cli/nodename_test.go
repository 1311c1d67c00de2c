package cli

import (
	"testing"

	"innkeeper/cluster"
)

func TestNodesAreFoundByName(t *testing.T) {
	members := []cluster.MemberStatus{{Node: "a", Name: "fra"}, {Node: "a", Name: "fra"}, {Node: "b", Name: "twin"}, {Node: "c", Name: "twin"}, {Node: "d", Name: "b"}}
	for given, want := range map[string]string{"fra": "a", "b": "b", "unknown": "unknown", "twin": ""} {
		if got, err := findNode(members, given); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", given, got, err, want)
		}
	}
}
