package main

import (
	"strings"
	"testing"

	"innkeeper/cluster"
	"innkeeper/cluster/diskhealth"
)

func TestStatusNamesNodesWithDiskProblems(t *testing.T) {
	s := cluster.Status{Members: []cluster.MemberStatus{{Node: "a"}, {Node: "b"}}}
	if got := describeDisks(s); got != "" {
		t.Errorf("healthy disks are described as %q", got)
	}
	for _, condition := range diskhealth.ConditionNames()[1:] {
		s.Members[1].Disk = condition
		if got := describeDisks(s); diskProblems[condition] == "" || !strings.HasPrefix(got, diskProblems[condition]+" on b;") {
			t.Errorf("condition %s is described as %q", condition, got)
		}
	}
}
