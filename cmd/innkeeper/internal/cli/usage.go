package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/billing/usage"
)

type UsageCmd struct {
	controlFlags
	Month    string        `placeholder:"YYYY-MM" help:"Calendar month. Default: the current month."`
	Start    string        `placeholder:"TIME" help:"Start of another period: a month, a day, or a time such as 2026-01-15T12:00Z."`
	End      string        `placeholder:"TIME" help:"End of that period. A month or a day is included; a time is excluded. Default: now."`
	Timezone string        `placeholder:"ZONE" help:"Time zone of the period, such as Asia/Kolkata or +05:30. Default: UTC."`
	Account  string        `placeholder:"ID" help:"Show only this account and its apps."`
	App      string        `placeholder:"ID" help:"Show only this app."`
	Split    bool          `help:"Give an app that has moved one row for each of its accounts."`
	Explain  bool          `help:"Show which channels made up each peak, and how to lower it."`
	Final    bool          `help:"Wait until the period is final, so that its figures never change."`
	Wait     time.Duration `default:"10m" placeholder:"DURATION" help:"How long --final waits. Default: ${default}."`
	CSV      bool          `name:"csv" help:"Print CSV for programs."`
	XLSX     bool          `name:"xlsx" help:"Write an Excel workbook to standard output. Unlike in CSV, IDs such as 007 stay text."`

	Statements bool   `help:"Show stored bills: those of --account, or those whose billing cycles began in --month."`
	Periods    bool   `help:"Divide the usage of accounts by plan. --csv and --xlsx then have no rows for apps."`
	CursorFile string `placeholder:"FILE" help:"With --statements, show those that were issued or revised since the cursor in this file, and then update the file. If it does not exist, show all."`
}

func (UsageCmd) Help() string {
	return `Prints one row for each account and app. Messages and bytes count those published plus those delivered. An account's peak is that of its apps together, so it can be lower than the sum of their peaks. STORED is the current size of the stored messages on all replicas, and MEMORY that of the channels in memory, without replicas. In a cluster with regions, a second table shows the connections in each region. Times are in UTC.

To invoice, use --statements, which follows each account's billing cycle and plans.

Examples:
  innkeeper usage
  innkeeper usage --explain --account acme
  innkeeper usage --month 2026-01 --xlsx > usage.xlsx
  innkeeper usage --statements --periods --month 2026-01 --csv
  innkeeper usage --statements --periods --cursor-file billing.cursor --csv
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
	if c.Explain && (c.CSV || c.XLSX) {
		return terminal.UsageError(errors.New("--explain cannot be combined with --csv or --xlsx; --json includes the explanations"))
	}
	if c.Periods && c.App != "" {
		return terminal.UsageError(errors.New("--periods cannot be combined with --app, because only accounts are divided by plan; use --account"))
	}
	if c.CursorFile != "" {
		return c.printFeed(env)
	}
	if c.Statements {
		return c.printStatements(env)
	}
	body, report, err := c.await(env)
	if err != nil {
		return err
	}
	warnOfGaps(env, report.Gaps)
	if c.CSV || c.XLSX || c.Periods && !c.JSON {
		warnOfPlanChanges(env, report.Rows, c.Periods)
	}
	if report.StoredBytesIncomplete {
		fmt.Fprintln(env.Stderr, "warning: a node did not answer, so the stored bytes may be too low")
	}
	switch {
	case c.CSV && c.Periods:
		_, err = env.Stdout.Write(report.TableByPeriod().CSV())
	case c.XLSX && c.Periods:
		_, err = terminal.Raw(env.Stdout).Write(report.TableByPeriod().XLSX())
	case c.CSV:
		_, err = env.Stdout.Write(report.CSV())
	case c.XLSX:
		_, err = terminal.Raw(env.Stdout).Write(report.XLSX())
	case c.JSON:
		_, err = env.Stdout.Write(body)
	default:
		if err = drawUsage(env, &report); err == nil && c.Explain {
			err = explainPeaks(env, &report, c.Account != "" || c.App != "")
		}
	}
	return err
}

// finalPoll is the interval at which --final asks again.
const finalPoll = time.Second

// await returns the report. With --final, it waits until that is final.
func (c UsageCmd) await(env terminal.Env) (body []byte, report usage.Report, err error) {
	query := nonEmpty(map[string]string{"month": c.Month, "start": c.Start, "end": c.End, "timezone": c.Timezone, "account": c.Account, "app": c.App})
	query.Set("progress", "true")
	if c.Split {
		query.Set("split", "account")
	}
	if c.Periods {
		query.Set("rows", "periods")
	}
	for deadline, first := time.Now().Add(c.Wait), true; ; first = false {
		if body, err = c.export(env, query, "usage"); err != nil {
			return nil, report, err
		}
		report = usage.Report{}
		if json.Unmarshal(body, &report) != nil {
			return nil, report, apiclient.UnexpectedResponse(c.Admin, "admin", errors.New("it is not a usage report"))
		}
		switch end := report.End.Format(time.RFC3339); {
		case !c.Final || report.Final:
			return body, report, nil
		case report.End.After(deadline):
			return nil, report, fmt.Errorf("the period ends at %s, so it cannot become final within --wait; select an earlier period, such as last month", end)
		case time.Now().After(deadline):
			return nil, report, fmt.Errorf("the period is still not final after %v; check the cluster with: innkeeper status", c.Wait)
		case first:
			fmt.Fprintf(env.Stderr, "waiting until the period that ends at %s is final\n", end)
		}
		if err := awaitNextPoll(env); err != nil {
			return nil, report, err
		}
	}
}

// awaitNextPoll fails if the command is interrupted.
func awaitNextPoll(env terminal.Env) error {
	ctx, cancel := env.UntilSignal()
	defer cancel()
	if !sleep.For(ctx, finalPoll) {
		return errors.New("interrupted before the period was final")
	}
	return nil
}

func drawUsage(env terminal.Env, report *usage.Report) error {
	const minutes = "2006-01-02 15:04"
	state := ""
	if report.InProgress {
		state = " (in progress)"
	} else if report.Final {
		state = " (final)"
	}
	if !report.Complete {
		state += " (incomplete)"
	}
	fmt.Fprintf(env.Stdout, "Usage from %s to %s UTC%s\n\n", report.Start.Format(minutes), report.End.Format(minutes), state)
	out := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "ACCOUNT\tAPP\tPEAK CHANNELS\tAT\tPEAK CONNECTIONS\tAT\tCHANNEL-MIN\tCONNECTION-MIN\tMESSAGES\tBYTES\tSTORED\tMEMORY NOW\tUSERS")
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
		fmt.Fprintf(out, "%s\t%s\t%s\t%.1f\t%.1f\t%d\t%d\t%s\t%s\t%s\n", usageScope(&row), peak(row.Channels), peak(row.Connections),
			row.Channels.Minutes, row.Connections.Minutes, row.Messages.Total, row.Bytes.Total, formatSize(row.StoredBytes), memory, row.Users)
	}
	if slices.ContainsFunc(report.Rows, func(row usage.Row) bool { return len(row.Regions) > 0 }) {
		fmt.Fprintln(out, "\nACCOUNT\tAPP\tREGION\tPEAK CONNECTIONS\tAT\tCONNECTION-MIN")
	}
	for _, row := range report.Rows {
		for _, r := range row.Regions {
			fmt.Fprintf(out, "%s\t%s\t%s\t%.1f\n", usageScope(&row), terminal.Printable(r.Region), peak(r.Connections), r.Connections.Minutes)
		}
	}
	drawPeriods(out, report.Rows)
	return out.Flush()
}

// drawPeriods adds the usage under each plan, which a report has only with --periods.
func drawPeriods(out io.Writer, rows []usage.Row) {
	if slices.ContainsFunc(rows, func(row usage.Row) bool { return len(row.Periods) > 0 }) {
		fmt.Fprintln(out, "\nACCOUNT\tPLAN\tFROM\tTO\tPEAK CHANNELS\tPEAK CONNECTIONS\tCHANNEL-MIN\tCONNECTION-MIN\tMESSAGES\tBYTES")
	}
	for i := range rows {
		account := terminal.Printable(rows[i].Account)
		if rows[i].Deleted {
			account += " (deleted)"
		}
		for _, p := range rows[i].Periods {
			fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%d\t%d\t%.1f\t%.1f\t%d\t%d\n", account, terminal.OrDash(terminal.Printable(p.Plan)), usage.Moment(p.Start), usage.Moment(p.End),
				p.Channels.Peak, p.Connections.Peak, p.Channels.Minutes, p.Connections.Minutes, p.Messages.Total, p.Bytes.Total)
		}
	}
}

// usageScope returns the cells ACCOUNT and APP of a row.
func usageScope(row *usage.Row) string {
	app := terminal.Printable(row.App)
	if row.Scope == "account" {
		app = "(all apps)"
	}
	if row.Deleted {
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
