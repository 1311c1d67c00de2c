package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
)

type messagesDeletionsCmd struct {
	adminFlags
	pageFlags
	App string `filled:"" placeholder:"ID" help:"List only this app's deletions."`
}

func (messagesDeletionsCmd) Help() string {
	return `A deletion is "erased" when its messages are in no file of any cluster member. Otherwise the state names the nodes that have not confirmed it. A node that is down erases the messages when it returns. Deletions are listed for 400 days.

Example:
  innkeeper messages deletions`
}

// Run lists the deletions.
func (c messagesDeletionsCmd) Run(env terminal.Env) error {
	query, err := c.query(env, c.JSON, "app", c.App)
	if err != nil {
		return err
	}
	var next string
	defer func() { noteNextPage(env, next) }()
	return show(env, c.adminFlags, "/messages/deletions?"+query.Encode(), func(_ context.Context, _ apiclient.Client, page admin.DeletionsPage, out io.Writer) error {
		next = page.Next
		fmt.Fprintln(out, "TIME\tAPP\tCHANNEL\tCLIENT\tSTATE")
		for _, d := range page.Deletions {
			fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\n", d.Time.Format(time.RFC3339), terminal.Printable(d.App), terminal.Printable(cmp.Or(d.Channel, "*")), terminal.Printable(cmp.Or(d.ClientID, "*")), erasureState(d))
		}
		return nil
	})
}

func erasureState(d admin.Deletion) string {
	if d.Erased {
		return "erased"
	}
	var nodes []string
	for _, p := range d.Pending {
		nodes = append(nodes, fmt.Sprintf("%s (%s)", p.Node, p.Reason))
	}
	return "pending on " + terminal.Printable(strings.Join(nodes, ", "))
}

// erasurePoll is the interval at which messages delete --wait asks for the progress.
const erasurePoll = 500 * time.Millisecond

// awaitErasure returns when every deletion of the command's messages is erased on all members.
func (c messagesDeleteCmd) awaitErasure(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	for reported := ""; ; {
		page, err := apiclient.Get[admin.DeletionsPage](ctx, base, "/messages/deletions")
		if err != nil {
			return fmt.Errorf("the messages are deleted, but their erasure could not be confirmed: %w", err)
		}
		i := slices.IndexFunc(page.Deletions, func(d admin.Deletion) bool {
			return !d.Erased && d.App == c.App && d.Channel == c.Channel && d.ClientID == c.ClientID
		})
		if i < 0 {
			return nil
		}
		if state := erasureState(page.Deletions[i]); state != reported {
			reported = state
			fmt.Fprintf(env.Stderr, "innkeeper: erasure is %s\n", state)
		}
		if !sleep.For(ctx, erasurePoll) {
			return fmt.Errorf("erasure is still %s; check it later with innkeeper messages deletions", reported)
		}
	}
}
