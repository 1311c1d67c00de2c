package cli

import (
	"cmp"
	"fmt"
	"text/tabwriter"
	"time"

	"innkeeper/actor/std/plural"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/billing/usage"
)

// explainPeaks prints the channels of each account's peak. With allRows, it also prints those of each app's own peak.
func explainPeaks(env terminal.Env, report *usage.Report, allRows bool) error {
	out := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	for _, row := range report.Rows {
		g, id := row.Channels, row.App
		if row.Scope == "account" {
			id = row.Account
		}
		if g.Peak == 0 || row.Scope != "account" && !allRows {
			continue
		}
		fmt.Fprintf(out, "\nPeak of %s %s: %s at %s UTC\n", row.Scope, terminal.Printable(id), plural.Count(g.Peak, "channel"), g.PeakAt.Format(time.DateTime))
		if g.Explanation == nil {
			fmt.Fprintln(out, terminal.Printable(cmp.Or(g.Unexplained, usage.NotRecorded)))
			continue
		}
		fmt.Fprintln(out, "APP\tCHANNELS\tOPEN\tOCCUPIED\tUNOCCUPIED")
		for _, p := range g.Explanation.Parts {
			app, pattern := "(other)", "(other)"
			if p.App != "" {
				app = terminal.Printable(p.App)
			}
			if p.Prefix != "" {
				pattern = terminal.Printable(p.Prefix) + "*"
			}
			fmt.Fprintf(out, "%s\t%s\t%d\t%d\t%d\n", app, pattern, p.Channels, p.Occupied, p.Unoccupied)
		}
		if !g.Explanation.Exact {
			fmt.Fprintln(out, "There were many prefixes, so (other) may include channels of the listed ones.")
		}
		fmt.Fprintln(out, terminal.Printable(g.Explanation.Remedy))
	}
	return out.Flush()
}
