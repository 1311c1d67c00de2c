package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin/audit"
)

type AuditCmd struct {
	adminFlags
	Limit int `default:"100" placeholder:"N" help:"Show the latest N changes, 1 to 1000. Default: ${default}."`
}

func (AuditCmd) Help() string {
	return `Lists the changes and backups made through the admin API, including those made by commands. Rejected requests are not recorded. The cluster retains the latest 1000 changes per node for 90 days. Each change is also written to the node's log.`
}

// auditPage is the answer to GET /audit.
type auditPage struct {
	Entries []audit.Entry
	Stale   string
}

// Run shows the audit log, the newest change first.
func (c AuditCmd) Run(env terminal.Env) error {
	err := show(env, c.adminFlags, "/audit?limit="+strconv.Itoa(c.Limit), func(_ context.Context, _ apiclient.Client, page auditPage, out io.Writer) error {
		if page.Stale != "" {
			fmt.Fprintf(env.Stderr, "newer changes may be missing: %s\n", page.Stale)
		}
		fmt.Fprintln(out, "TIME\tBY\tFROM\tCHANGE\tMADE\tOUTCOME\tNODE")
		for _, e := range page.Entries {
			outcome := "done"
			if e.Status >= 300 || e.Problem != "" {
				outcome = fmt.Sprintf("%d %s", e.Status, e.Problem)
			}
			fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", time.UnixMilli(e.TimeMs).UTC().Format(time.RFC3339),
				terminal.Printable(e.By), terminal.Printable(e.From), terminal.Printable(e.Change), terminal.OrDash(terminal.Printable(e.Made)), terminal.Printable(outcome), e.Node)
		}
		return nil
	})
	if r, ok := errors.AsType[*apiclient.Refusal](err); ok && r.Status == http.StatusNotFound {
		return &apiclient.Refusal{Status: r.Status, Text: "this node runs " + older + ", which keeps no audit log; ask another node"}
	}
	return err
}
