package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"innkeeper/cluster"
	"innkeeper/cluster/clock"
)

// verdict sums up a cluster as healthy, degraded or unavailable, and lists each problem with the next step.
func verdict(s cluster.Status) (word string, problems []string) {
	problems = slices.Concat(nodeProblems(s), clusterProblems(s), domainProblems(s))
	if err := works(s); err != nil {
		return "unavailable", slices.Insert(problems, 0, err.Error())
	}
	if len(problems) > 0 {
		return "degraded", problems
	}
	return "healthy", nil
}

// nodeLabel is a node's name with its id, which commands need.
func nodeLabel(s cluster.Status, id string) string {
	for _, m := range s.Members {
		if m.Node == id && m.Name != "" {
			return fmt.Sprintf("%s (%s)", printable(m.Name), id)
		}
	}
	return id
}

func nodeProblems(s cluster.Status) (problems []string) {
	for _, server := range s.Servers {
		// A restarted node is listed with its former boot too.
		running := slices.IndexFunc(s.Members, func(m cluster.MemberStatus) bool { return m.Node == server.Node && m.State != "dead" })
		dead := slices.ContainsFunc(s.Members, func(m cluster.MemberStatus) bool { return m.Node == server.Node && m.State == "dead" })
		label := nodeLabel(s, server.Node)
		switch {
		case running < 0 && (dead || server.Voter):
			problems = append(problems, fmt.Sprintf("node %s is down; start it, or if it is permanently lost, run: innkeeper cluster remove %s", label, server.Node))
		case running >= 0 && s.Members[running].Link != "up" && s.Members[running].Link != "self":
			problems = append(problems, fmt.Sprintf("node %s is unreachable from %s; check that it runs, and the network between them", label, nodeLabel(s, s.Node)))
		}
	}
	for _, m := range s.Members {
		label := nodeLabel(s, m.Node)
		if m.Via != "" {
			problems = append(problems, fmt.Sprintf("node %s reaches %s only through %s; check the network between the first two", nodeLabel(s, s.Node), label, nodeLabel(s, m.Via)))
		}
		if m.Disk != "" {
			problems = append(problems, fmt.Sprintf("node %s has a disk problem: %s; check its disk and its log", label, cmp.Or(diskProblems[m.Disk], m.Disk)))
		}
		if m.Impairment != "" {
			effect := "it keeps its partitions because too few other nodes are healthy"
			if m.Cordoned {
				effect = "other nodes serve its partitions until it recovers"
			}
			problems = append(problems, fmt.Sprintf("node %s %s; %s; check its CPU and memory", label, m.Impairment, effect))
		}
		if m.ClockOffsetMs != nil {
			if offset := (time.Duration(*m.ClockOffsetMs) * time.Millisecond).Abs(); offset > clock.WarnAbove {
				problems = append(problems, fmt.Sprintf("the clock of node %s is off by %v; check its time synchronization (NTP)", label, offset.Round(time.Second)))
			}
		}
	}
	return slices.Compact(problems)
}

func clusterProblems(s cluster.Status) (problems []string) {
	unowned := 0
	for _, p := range s.Table {
		if p.Owner == "" {
			unowned++
		}
	}
	if unowned > 0 {
		problems = append(problems, fmt.Sprintf("%s without an owner; if that lasts, see the leader's log", number(unowned, "partition")))
	}
	if r := s.Replication; r != nil && r.UnderReplicated > 0 {
		problems = append(problems, fmt.Sprintf("%s with too few in-sync replicas, so another failure may lose messages; if that lasts, check the links between the nodes", number(r.UnderReplicated, "partition")))
	}
	if s.Leader != "" && s.LeaseMs <= 0 {
		problems = append(problems, fmt.Sprintf("node %s has no lease and serves no clients; for the reason, run innkeeper health on it", nodeLabel(s, s.Node)))
	}
	if s.ClocksDisagree {
		problems = append(problems, "no majority of the clocks agrees; check time synchronization (NTP) on all nodes")
	}
	for _, app := range s.AppsOutOfMemory {
		problems = append(problems, fmt.Sprintf("app %s has used up its share of memory, so its publishes are rejected; see innkeeper usage, and shorten its retention or add memory", printable(app)))
	}
	// After config apply, files that differ are normal. Before it, they make nodes accept different keys.
	if len(s.Differ) > 0 && len(s.StaleFiles) == 0 {
		var labels []string
		for _, id := range s.Differ {
			labels = append(labels, nodeLabel(s, id))
		}
		problems = append(problems, fmt.Sprintf("other apps are in effect on %s; run: innkeeper config apply FILE", strings.Join(labels, ", ")))
	}
	return problems
}
