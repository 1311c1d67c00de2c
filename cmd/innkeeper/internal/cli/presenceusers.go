package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"text/tabwriter"
	"time"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/backend/pull"
)

type presenceUsersCmd struct {
	apiclient.ClientFlags
	Channel string `arg:"" optional:"" help:"List only this channel."`
	Prefix  string `placeholder:"TEXT" help:"List only channels whose name has this prefix."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

func (presenceUsersCmd) Help() string {
	return `The app needs member events, and the key needs channel-metadata on all channels. A user is listed once per channel, until member_removed is committed. Follow changes with: innkeeper events tail --members

Example:
  innkeeper presence users --prefix chat:`
}

// Run prints all pages of GET /members.
func (c presenceUsersCmd) Run(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	members := []pull.Member{}
	query := url.Values{"channel": {c.Channel}, "prefix": {c.Prefix}, "limit": {"10000"}}
	for more := true; more; {
		_, body, err := base.RESTPage(ctx, http.MethodGet, nil, query, "members")
		if err != nil {
			return err
		}
		var page struct {
			Members []pull.Member
			Next    string
		}
		if err := json.Unmarshal(body, &page); err != nil {
			return fmt.Errorf("%s did not return a member listing: %w", base.Redacted(), err)
		}
		members, more = append(members, page.Members...), page.Next != ""
		query.Set("cursor", page.Next)
	}
	slices.SortFunc(members, func(a, b pull.Member) int {
		return cmp.Or(cmp.Compare(a.Channel, b.Channel), cmp.Compare(a.User, b.User))
	})
	if c.JSON {
		return terminal.WriteJSON(env.Stdout, members)
	}
	table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CHANNEL\tUSER\tSINCE\tSEQ")
	for _, m := range members {
		fmt.Fprintf(table, "%s\t%s\t%s\t%d\n", terminal.Printable(m.Channel), terminal.Printable(m.User), time.UnixMilli(m.SinceMs).UTC().Format(time.RFC3339), m.Seq)
	}
	return table.Flush()
}
