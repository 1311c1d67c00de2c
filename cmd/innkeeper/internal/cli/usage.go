package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"text/tabwriter"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/telemetry/meter/usage"
)

type UsageCmd struct {
	controlFlags
	Month   string `placeholder:"YYYY-MM" help:"Calendar month, in UTC. Default: the current month."`
	Start   string `placeholder:"TIME" aliases:"from" help:"Start of another period: a month, a day, or a time such as 2026-01-15T12:00Z."`
	End     string `placeholder:"TIME" aliases:"to" help:"End of that period. A month or a day is included; a time is excluded. Default: now."`
	Account string `placeholder:"ID" help:"Show only this account and its apps."`
	App     string `placeholder:"ID" help:"Show only this app."`
	CSV     bool   `name:"csv" help:"Print CSV for programs."`
	XLSX    bool   `name:"xlsx" help:"Write an Excel workbook to standard output. Unlike in CSV, IDs such as 007 stay text."`
}

func (UsageCmd) Help() string {
	return `Prints one row for each account and app. Messages and bytes count those published plus those delivered. An account's peak is that of its apps together, so it can be lower than the sum of their peaks. STORED is the current size of the stored messages on all replicas, and MEMORY that of the channels in memory, without replicas. In a cluster with regions, a second table shows the connections in each region. Times are in UTC.

Examples:
  innkeeper usage
  innkeeper usage --month 2026-01 --csv
  innkeeper usage --month 2026-01 --xlsx > usage.xlsx
  innkeeper usage --start 2026-01-15 --end 2026-02-14 --account acme`
}

// Run prints the report.
func (c UsageCmd) Run(env terminal.Env) error {
	if c.CSV && c.JSON || c.XLSX && (c.CSV || c.JSON) {
		return terminal.UsageError(errors.New("--csv, --xlsx and --json cannot be combined; choose one"))
	}
	if c.XLSX && terminal.IsTerminal(env.Stdout) {
		return terminal.UsageError(errors.New("--xlsx writes a binary file; redirect it, as in: innkeeper usage --xlsx > usage.xlsx"))
	}
	query := url.Values{}
	for name, value := range map[string]string{"month": c.Month, "start": c.Start, "end": c.End, "account": c.Account, "app": c.App} {
		if value != "" {
			query.Set(name, value)
		}
	}
	body, err := c.request(env, "GET", query, nil, "usage")
	if err != nil {
		return err
	}
	var report usage.Report
	if err := json.Unmarshal(body, &report); err != nil {
		return apiclient.UnexpectedResponse(c.Admin, "admin", err)
	}
	if report.StoredBytesIncomplete {
		fmt.Fprintln(env.Stderr, "warning: a node did not answer, so the stored bytes may be too low")
	}
	switch {
	case c.CSV:
		_, err = env.Stdout.Write(report.CSV())
	case c.XLSX:
		_, err = terminal.Raw(env.Stdout).Write(report.XLSX())
	case c.JSON:
		_, err = env.Stdout.Write(body)
	default:
		err = drawUsage(env, &report)
	}
	return err
}

func drawUsage(env terminal.Env, report *usage.Report) error {
	const minutes = "2006-01-02 15:04"
	state := ""
	if report.InProgress {
		state = " (in progress)"
	}
	fmt.Fprintf(env.Stdout, "Usage from %s to %s UTC%s\n\n", report.Start.Format(minutes), report.End.Format(minutes), state)
	out := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "ACCOUNT\tAPP\tPEAK CHANNELS\tAT\tPEAK CONNECTIONS\tAT\tCHANNEL-MIN\tCONNECTION-MIN\tMESSAGES\tBYTES\tSTORED\tMEMORY NOW")
	peak := func(g usage.Gauge) string {
		if g.PeakAt.IsZero() {
			return fmt.Sprint(g.Peak, "\t-")
		}
		return fmt.Sprint(g.Peak, "\t", g.PeakAt.Format(time.DateTime))
	}
	for _, row := range report.Rows {
		memory := "-" // the memory in use now says nothing about a past period
		if report.InProgress {
			memory = formatSize(row.RetainedBytes)
		}
		fmt.Fprintf(out, "%s\t%s\t%s\t%.1f\t%.1f\t%d\t%d\t%s\t%s\n", usageScope(&row), peak(row.Channels), peak(row.Connections),
			row.Channels.Minutes, row.Connections.Minutes, row.Messages.Total, row.Bytes.Total, formatSize(row.StoredBytes), memory)
	}
	if slices.ContainsFunc(report.Rows, func(row usage.Row) bool { return len(row.Regions) > 0 }) {
		fmt.Fprintln(out, "\nACCOUNT\tAPP\tREGION\tPEAK CONNECTIONS\tAT\tCONNECTION-MIN")
	}
	for _, row := range report.Rows {
		for _, r := range row.Regions {
			fmt.Fprintf(out, "%s\t%s\t%s\t%.1f\n", usageScope(&row), terminal.Printable(r.Region), peak(r.Connections), r.Connections.Minutes)
		}
	}
	return out.Flush()
}

// usageScope returns the cells ACCOUNT and APP of a row.
func usageScope(row *usage.Row) string {
	app := terminal.Printable(row.App)
	if row.Scope == "account" {
		app = "(all apps)"
	} else if row.Deleted {
		app += " (deleted)"
	}
	return terminal.OrDash(terminal.Printable(row.Account)) + "\t" + app
}

// formatSize writes a number of bytes with the units of the configuration, in which 1KB is 1024 bytes.
func formatSize(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprint(bytes, "B")
	}
	size, units := float64(bytes)/1024, "KMGT"
	for ; size >= 1024 && len(units) > 1; units = units[1:] {
		size /= 1024
	}
	return fmt.Sprintf("%.1f%cB", size, units[0])
}
