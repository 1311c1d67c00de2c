package main

import (
	"fmt"
	"io"

	"innkeeper/cluster"
	"innkeeper/cluster/topology"
)

// printDomains adds a row for each failure domain to the output of cluster status.
func printDomains(out io.Writer, s cluster.Status) {
	for _, o := range s.Zones {
		outlook := "the cluster would survive its loss"
		if !o.Survives {
			outlook = "the cluster would NOT survive its loss: " + o.Reason
		}
		fmt.Fprintf(out, "zone %s\t%s, %s; %s\n", printable(o.Name()), number(len(o.Nodes), "node"), number(o.Voters, "voter"), outlook)
	}
}

// domainProblems lists the zones whose loss the cluster would not survive although it has enough zones.
func domainProblems(s cluster.Status) (problems []string) {
	if len(s.Zones) < topology.MinDomains {
		return nil
	}
	for _, o := range s.Zones {
		if !o.Survives {
			problems = append(problems, fmt.Sprintf("the cluster would not survive the loss of zone %s; check that all nodes run and set node.zone, and that channels.replicas is at least 1", printable(o.Name())))
		}
	}
	return problems
}
