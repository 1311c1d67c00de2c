package main

import (
	"cmp"
	"fmt"
	"strings"

	"innkeeper/cluster"
)

// diskProblems explains the conditions that nodes report.
var diskProblems = map[string]string{
	"low":      "LOW ON SPACE",
	"full":     "ALMOST FULL",
	"no_space": "FULL",
	"slow":     "SLOW",
	"stalled":  "NOT RESPONDING",
}

// describeDisks lists the nodes that report a disk problem; it is empty if none does.
func describeDisks(s cluster.Status) string {
	var problems []string
	for _, m := range s.Members {
		if m.Disk != "" {
			problems = append(problems, fmt.Sprintf("%s on %s", cmp.Or(diskProblems[m.Disk], m.Disk), m.Node))
		}
	}
	if len(problems) == 0 {
		return ""
	}
	return strings.Join(problems, ", ") + "; GET /readyz on a node says whether it has handed over its work"
}
