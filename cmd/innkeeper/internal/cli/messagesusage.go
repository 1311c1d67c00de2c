package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"text/tabwriter"

	"innkeeper/actor/std/plural"
	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
)

type messagesUsageCmd struct {
	adminFlags
	Channels int `placeholder:"N" help:"Also list the N largest channels."`
}

func (messagesUsageCmd) Help() string {
	return `Shows the stored messages of the whole cluster, by namespace and by node. The totals count every replica, so a message that two nodes hold counts twice. BYTES is the uncompressed size, and DISK the size of the files. The command also lists nodes that are stopping, rejecting messages or still copying them, which happens after a node is added or removed.`
}

// nodeUsage is one node's answer to GET /messages.
type nodeUsage struct {
	admin.StoredPage
	Name string `json:"name,omitempty"`
}

// ClusterUsage adds up the nodes that answered.
type ClusterUsage struct {
	Messages []admin.StoredSum     `json:"messages"`
	Largest  []admin.StoredChannel `json:"largest_channels,omitempty"`
	Nodes    []nodeUsage           `json:"nodes"`
	Complete bool                  `json:"complete"` // all running nodes answered
}

// Run shows what is on disk.
func (c messagesUsageCmd) Run(env terminal.Env) error {
	ctx, cancel := env.UntilSignal()
	defer cancel()
	var own admin.StoredPage
	var warnings []string
	total := ClusterUsage{Messages: []admin.StoredSum{}}
	missing, err := eachNode(ctx, env, c.OperatorFlags, func(m cluster.MemberStatus, at apiclient.Client) error {
		stopping := fmt.Sprintf("node %s is stopping; wait for its end before you stop another", m.Node)
		if m.State == "leaving" && !slices.Contains(warnings, stopping) {
			warnings = append(warnings, stopping)
		}
		page, err := storedOn(ctx, at, m.Node, c.Channels)
		if err != nil {
			return err
		}
		if !at.Discovered {
			own = page
		}
		total.add(nodeUsage{page, m.Name})
		warnings = append(warnings, usageWarnings(page)...)
		return nil
	})
	if err != nil {
		return err
	}
	total.Complete, total.Largest = missing == nil, total.Largest[:min(len(total.Largest), max(c.Channels, 0))]
	if c.JSON {
		return terminal.WriteJSON(env.Stdout, struct {
			admin.StoredPage
			Cluster ClusterUsage `json:"cluster"`
		}{own, total})
	}
	err = total.draw(env.Stdout)
	for _, text := range warnings {
		fmt.Fprintf(env.Stderr, "innkeeper: %s\n", text)
	}
	if missing != nil {
		fmt.Fprintf(env.Stderr, "innkeeper: the totals are incomplete, and whether all nodes have their messages is unknown: %v\n", missing)
	}
	return err
}

// storedOn asks one node for its stored messages and its largest channels.
func storedOn(ctx context.Context, at apiclient.Client, node string, channels int) (admin.StoredPage, error) {
	if cluster.IsGateway(node) { // it has no store
		return admin.StoredPage{Node: node, Messages: []admin.StoredSum{}}, nil
	}
	query := at.At()
	if channels != 0 {
		query.RawQuery = "channels=" + strconv.Itoa(channels)
	}
	page, err := apiclient.Get[admin.StoredPage](ctx, query, "/messages")
	if err == nil && page.Node != node {
		err = anotherAt(at)
	}
	return page, err
}

func (u *ClusterUsage) add(n nodeUsage) {
	u.Nodes = append(u.Nodes, n)
	for _, sum := range n.Messages {
		i, found := slices.BinarySearchFunc(u.Messages, sum, func(a, b admin.StoredSum) int {
			return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Namespace, b.Namespace))
		})
		if !found {
			u.Messages = slices.Insert(u.Messages, i, admin.StoredSum{App: sum.App, Namespace: sum.Namespace})
		}
		addSum(&u.Messages[i], sum)
		u.Messages[i].AppendOverhead += sum.AppendOverhead
	}
	// A channel is listed once, with the size of its largest replica.
	u.Largest = append(u.Largest, n.Largest...)
	slices.SortStableFunc(u.Largest, func(a, b admin.StoredChannel) int { return cmp.Compare(b.Bytes, a.Bytes) })
	listed := map[[2]string]bool{}
	u.Largest = slices.DeleteFunc(u.Largest, func(ch admin.StoredChannel) bool {
		key := [2]string{ch.App, ch.Channel}
		again := listed[key]
		listed[key] = true
		return again
	})
}

func addSum(to *admin.StoredSum, sum admin.StoredSum) {
	to.Channels += sum.Channels
	to.Publishes += sum.Publishes
	to.Bytes += sum.Bytes
}

func (u *ClusterUsage) draw(to io.Writer) error {
	out := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "APP\tNAMESPACE\tCHANNELS\tPUBLISHES\tBYTES")
	for _, m := range u.Messages {
		fmt.Fprintf(out, "%s\t%s\t%d\t%d\t%d\n", terminal.Printable(m.App), terminal.Printable(m.Namespace), m.Channels, m.Publishes, m.Bytes)
	}
	if len(u.Nodes) > 1 && len(u.Messages) > 0 {
		fmt.Fprintf(out, "Totals of %s; every replica counts.\n", plural.Count(len(u.Nodes), "node"))
	}
	if len(u.Largest) > 0 {
		fmt.Fprintln(out, "\nAPP\tCHANNEL\tPUBLISHES\tBYTES")
	}
	for _, ch := range u.Largest {
		fmt.Fprintf(out, "%s\t%s\t%d\t%d\n", terminal.Printable(ch.App), terminal.Printable(ch.Channel), ch.Publishes, ch.Bytes)
	}
	fmt.Fprintln(out, "\nNODE\tCHANNELS\tPUBLISHES\tBYTES\tDISK\tNAME")
	for _, n := range u.Nodes {
		var sum admin.StoredSum
		for _, m := range n.Messages {
			addSum(&sum, m)
		}
		fmt.Fprintf(out, "%s\t%d\t%d\t%d\t%d\t%s\n", n.Node, sum.Channels, sum.Publishes, sum.Bytes, n.DiskBytes, terminal.OrDash(terminal.Printable(n.Name)))
	}
	return out.Flush()
}

// usageWarnings describes a node that lacks messages or refuses them. While one lacks messages, no other node may be removed.
func usageWarnings(page admin.StoredPage) (list []string) {
	warn := func(format string, args ...any) {
		list = append(list, "node "+page.Node+" "+fmt.Sprintf(format, args...))
	}
	if page.Lacking > 0 {
		warn("still fetches messages of %s from other nodes; %d MB have arrived", plural.Count(page.Lacking, "partition"), page.Fetched/1e6)
	}
	if page.Copying > 0 {
		warn("still copies messages of %s to other nodes", plural.Count(page.Copying, "partition"))
	}
	if page.Unrepairable > 0 {
		warn("has damaged messages in %s and can reach no intact copy; see innkeeper messages accept-loss --help", plural.Count(page.Unrepairable, "partition"))
	} else if page.Damaged > 0 {
		warn("is repairing damaged messages in %s", plural.Count(page.Damaged, "partition"))
	}
	if page.Refusing {
		warn("refuses messages: its disk is almost full or too slow")
	}
	return list
}
