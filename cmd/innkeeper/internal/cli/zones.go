package cli

import (
	"fmt"
	"io"

	"innkeeper/cluster"
	"innkeeper/cluster/topology"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// printDomains adds the goals and a row for each failure domain to the output of cluster status.
func printDomains(out io.Writer, s cluster.Status) {
	if len(s.Regions) > 0 {
		fmt.Fprintf(out, "placement\tto survive the loss of a %s; preferred region: %s\n", terminal.Printable(string(s.Survive)), terminal.OrDash(terminal.Printable(s.PreferredRegion)))
	}
	printOutlooks(out, topology.Region, s.Regions)
	printOutlooks(out, topology.Zone, s.Zones)
}

func printOutlooks(out io.Writer, level topology.Level, outlooks []topology.Outlook) {
	for _, o := range outlooks {
		outlook := "the cluster would survive its loss"
		if !o.Survives {
			outlook = "the cluster would NOT survive its loss: " + o.Reason
		}
		fmt.Fprintf(out, "%s %s\t%s, %s; %s\n", level, terminal.Printable(o.Name()), terminal.Count(len(o.Nodes), "node"), terminal.Count(o.Voters, "voter"), outlook)
	}
}
