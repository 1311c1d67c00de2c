package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"innkeeper/transport/admin"
)

type messagesDeletionsCmd struct{ adminFlags }

func (messagesDeletionsCmd) Help() string {
	return `A deletion is "erased" when its messages are in no file of any cluster member. Otherwise the state names the nodes that have not confirmed it. A node that is down erases the messages when it returns. Deletions are listed for 400 days.

Example:
  innkeeper messages deletions`
}

// Run lists the deletions.
func (c messagesDeletionsCmd) Run(w world) error {
	return show(w, c.adminFlags, "/messages/deletions", func(_ context.Context, _ remote, page admin.DeletionsPage, out io.Writer) error {
		fmt.Fprintln(out, "TIME\tAPP\tCHANNEL\tCLIENT\tSTATE")
		for _, d := range page.Deletions {
			fmt.Fprintf(out, "%s\t%s\t%s\t%s\t%s\n", d.Time.Format(time.RFC3339), printable(d.App), printable(cmp.Or(d.Channel, "*")), printable(cmp.Or(d.ClientID, "*")), erasureState(d))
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
	return "pending on " + printable(strings.Join(nodes, ", "))
}

// erasurePoll is the interval at which messages delete --wait asks for the progress.
const erasurePoll = 500 * time.Millisecond

// awaitErasure returns when every deletion of the command's messages is erased on all members.
func (c messagesDeleteCmd) awaitErasure(w world) error {
	base, err := c.open(w, "admin", c.Admin)
	if err != nil {
		return err
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	for reported := ""; ; {
		page, err := get[admin.DeletionsPage](ctx, base, "/messages/deletions")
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
			fmt.Fprintf(w.stderr, "innkeeper: erasure is %s\n", state)
		}
		select {
		case <-time.After(erasurePoll):
		case <-ctx.Done():
			return fmt.Errorf("erasure is still %s; check it later with innkeeper messages deletions", reported)
		}
	}
}
