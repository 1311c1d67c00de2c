package main

import (
	"maps"
	"slices"
	"testing"

	"innkeeper/transport/admin"
)

func TestEveryFaultHasSymptoms(t *testing.T) {
	kinds := slices.Concat(nodeFaultKinds, overloadKinds, slices.Collect(maps.Keys(scenarioFaults)))
	for _, trait := range traits {
		kinds = append(kinds, trait.kind)
	}
	for _, k := range kinds {
		if len(symptoms[k]) == 0 {
			t.Errorf("no problem in the status names the fault %q; add it to symptoms", k)
		}
	}
}

func TestOnlyTheRightProblemNamesAFault(t *testing.T) {
	for _, c := range []struct {
		problem admin.Problem
		names   bool
	}{
		{admin.Problem{Kind: "disk_failing", Node: "victim"}, true},
		{admin.Problem{Kind: "disk_failing", Node: "another"}, false},
		{admin.Problem{Kind: "node_down", Node: "victim"}, false},
	} {
		if _, ok := naming(admin.Health{Problems: []admin.Problem{c.problem}}, diskHang, "victim"); ok != c.names {
			t.Errorf("%+v names a hung disk: %v", c.problem, ok)
		}
	}
}
