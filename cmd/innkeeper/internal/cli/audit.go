package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin/audit"
)

type AuditCmd struct {
	adminFlags
	Limit     int    `default:"100" placeholder:"N" help:"Show the latest N changes, 1 to 1000. Default: ${default}."`
	After     string `placeholder:"CURSOR" help:"Continue with older changes, from the cursor that the previous page names."`
	Important bool   `help:"Show only important changes, such as backups, deletions and changes to the cluster."`
	Contains  string `placeholder:"TEXT" help:"Show only the changes with this text in their request, created ID, author or address."`
}

func (AuditCmd) Help() string {
	return `Lists the changes and backups made through the admin API, including those made by commands. Rejected requests are not recorded. The cluster keeps them for 90 days. Of routine changes, such as new apps and keys, it keeps at most 20,000 per node; they never displace important ones. Each change is also written to the node's log.`
}

// Run shows the audit log, the newest change first.
func (c AuditCmd) Run(env terminal.Env) error {
	query := url.Values{"limit": {strconv.Itoa(c.Limit)}, "after": {c.After}, "important": {strconv.FormatBool(c.Important)}, "contains": {c.Contains}}
	var next string
	err := show(env, c.adminFlags, "/audit?"+query.Encode(), func(ctx context.Context, base apiclient.Client, page audit.Page, out io.Writer) error {
		if next = page.Next; page.Stale != "" {
			fmt.Fprintf(env.Stderr, "newer changes may be missing: %s\n", page.Stale)
		}
		var status cluster.Status
		if slices.ContainsFunc(page.Entries, func(e audit.Entry) bool { return e.NodeName == "" }) { // a stored entry can lack the name
			status, _ = apiclient.Get[cluster.Status](ctx, base, "/cluster") // without it, the table has the IDs
		}
		fmt.Fprintln(out, "TIME\tBY\tFROM\tCHANGE\tMADE\tOUTCOME\tNODE")
		for _, e := range page.Entries {
			outcome := "done"
			if e.Status >= 300 || e.Problem != "" {
				outcome = fmt.Sprintf("%d %s", e.Status, e.Problem)
			}
			fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", time.UnixMilli(e.TimeMs).UTC().Format(time.RFC3339),
				terminal.Printable(e.By), terminal.Printable(e.From), terminal.Printable(e.Change), terminal.OrDash(terminal.Printable(e.Made)), terminal.Printable(outcome),
				terminal.Printable(cmp.Or(e.NodeName, nodeName(status, e.Node), e.Node)))
		}
		return nil
	})
	noteNextPage(env, next)
	return err
}
