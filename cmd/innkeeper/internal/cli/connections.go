package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

type ConnectionsCmd struct {
	List connectionsListCmd `cmd:"" help:"List client connections."`
	End  connectionsEndCmd  `cmd:"" help:"Close a connection, or all connections of a client."`
}

// Connection is a client's connection as its node shows it.
type Connection struct {
	Node        string    `json:"node"`
	ID          string    `json:"id"`
	App         string    `json:"app"`
	ClientID    string    `json:"client_id,omitempty"`
	Remote      string    `json:"remote"`
	Since       time.Time `json:"since"`
	Attachments int       `json:"attachments"`
	OutboxBytes int       `json:"outbox_bytes"`

	at apiclient.Client // the admin address of its node
}

type connectionsListCmd struct {
	adminFlags
	watchFlags
	App      string `placeholder:"ID" help:"List only this app's connections."`
	ClientID string `name:"client-id" placeholder:"ID" help:"List only this client's connections."`
	Limit    int    `default:"50" placeholder:"N" help:"Show at most N connections per node, 1 to 10000, slowest readers first. Default: ${default}."`
}

func (connectionsListCmd) Help() string {
	return `Queries every node at its admin address, or through the cluster if that fails. WAITING is the amount of data queued for the client.

Examples:
  innkeeper connections list
  innkeeper connections list --client-id ada`
}

// Run lists connections.
func (c connectionsListCmd) Run(env terminal.Env) error {
	query := url.Values{"limit": {strconv.Itoa(c.Limit)}}
	if c.App != "" {
		query.Set("app", c.App)
	}
	if c.ClientID != "" {
		query.Set("client_id", c.ClientID)
	}
	return c.run(env, func(ctx context.Context, out io.Writer) error {
		list, total, missing, err := listConnections(ctx, env, c.OperatorFlags, query)
		if err != nil {
			return err
		}
		if c.JSON {
			err = terminal.WriteJSON(out, list)
		} else {
			err = drawConnections(out, list)
		}
		if len(list) < total && !c.JSON && terminal.IsTerminal(env.Stdout) {
			fmt.Fprintf(out, "%d of %d connections; raise --limit to see more\n", len(list), total)
		}
		return cmp.Or(err, missing)
	})
}

// listConnections lists the connections of all nodes that match a query of GET /connections. total also counts those beyond the limit.
func listConnections(ctx context.Context, env terminal.Env, f apiclient.OperatorFlags, query url.Values) (list []Connection, total int, missing, err error) {
	list = []Connection{}
	missing, err = eachNode(ctx, env, f, func(m cluster.MemberStatus, node apiclient.Client) error {
		at := node.At("connections")
		at.RawQuery = query.Encode()
		body, err := at.Call(ctx, http.MethodGet)
		if err != nil {
			return err
		}
		var page struct {
			Node        string
			Total       int
			Connections []Connection
		}
		if err := json.Unmarshal(body, &page); err != nil || page.Node != m.Node {
			return anotherAt(at)
		}
		for _, conn := range page.Connections {
			conn.Node, conn.at = cmp.Or(m.Name, page.Node), node
			list = append(list, conn)
		}
		total += page.Total
		return nil
	})
	return list, total, missing, err
}

func drawConnections(out io.Writer, list []Connection) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CONNECTION\tNODE\tAPP\tCLIENT\tFROM\tSINCE\tCHANNELS\tWAITING")
	for _, c := range list {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d\n", c.ID, c.Node, terminal.OrDash(c.App), terminal.OrDash(terminal.Printable(c.ClientID)), c.Remote,
			c.Since.UTC().Format(time.RFC3339), c.Attachments, c.OutboxBytes)
	}
	return table.Flush()
}

type connectionsEndCmd struct {
	adminFlags
	confirmFlags
	ID        string `arg:"" optional:"" filled:"" help:"Connection ID, as shown by innkeeper connections list."`
	ClientID  string `name:"client-id" filled:"" placeholder:"ID" help:"Close all connections of this client instead."`
	App       string `filled:"" placeholder:"ID" help:"App of the client. Required if several apps have a client with that ID."`
	Reconnect bool   `help:"Let the client reconnect and resume immediately."`
}

func (connectionsEndCmd) Help() string {
	return `The client receives an error, and official SDKs stay disconnected until the application reconnects. To keep a client out, use innkeeper blocks create instead.

Examples:
  innkeeper connections end KVSD8D3qzRMs
  innkeeper connections end --client-id bob`
}

// errFound ends a search.
var errFound = errors.New("found")

// Run ends a connection, at whichever node it is.
func (c connectionsEndCmd) Run(env terminal.Env) error {
	if (c.ID == "") == (c.ClientID == "") || c.ID != "" && c.App != "" {
		return terminal.UsageError(errors.New("give either a connection ID, or --client-id with an optional --app"))
	}
	if err := c.CheckToken(env); err != nil {
		return err
	}
	if c.ClientID != "" {
		return c.endClient(env)
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	missing, err := eachNode(ctx, env, c.OperatorFlags, func(_ cluster.MemberStatus, at apiclient.Client) error {
		ended, err := c.end(ctx, at, c.ID)
		if ended {
			return errFound
		}
		return err
	})
	switch {
	case errors.Is(err, errFound) && c.JSON:
		return terminal.WriteJSON(env.Stdout, map[string]string{"ended": c.ID})
	case errors.Is(err, errFound):
		_, err = fmt.Fprintf(env.Stdout, "Ended connection %s\n", c.ID)
		return err
	case err != nil:
		return err
	case missing != nil:
		return missing
	}
	return fmt.Errorf("no node has a connection %q; it may have ended. List them with: innkeeper connections list", c.ID)
}

// end closes a connection. It returns false without an error if the node does not have it.
func (c connectionsEndCmd) end(ctx context.Context, node apiclient.Client, id string) (ended bool, err error) {
	at := node.At("connections", apiclient.Segment(id), "end")
	at.RawQuery = url.Values{"reconnect": {strconv.FormatBool(c.Reconnect)}}.Encode()
	_, err = at.Call(ctx, http.MethodPost)
	if said, ok := errors.AsType[*apiclient.Refusal](err); ok && said.Status == http.StatusNotFound && strings.Contains(said.Text, "has no connection") {
		return false, nil
	}
	return err == nil, err
}

// maxListedConnections is the largest limit of GET /connections.
const maxListedConnections = 10000

// endClient closes the connections that a client has at this moment.
func (c connectionsEndCmd) endClient(env terminal.Env) error {
	query := url.Values{"client_id": {c.ClientID}, "app": {c.App}, "limit": {strconv.Itoa(maxListedConnections)}}
	ctx, cancel := env.UntilSignal()
	list, total, missing, err := listConnections(ctx, env, c.OperatorFlags, query)
	cancel() // confirm watches the signals next
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return cmp.Or(missing, fmt.Errorf("client %q has no connections. List them with: innkeeper connections list", c.ClientID))
	}
	app := list[0].App
	if i := slices.IndexFunc(list, func(conn Connection) bool { return conn.App != app }); i >= 0 {
		return fmt.Errorf("the apps %s and %s both have a client %q; choose one with --app", app, list[i].App, c.ClientID)
	}
	if err := c.confirm(env, impactf("This closes %s of client %s in app %s.", terminal.Count(len(list), "connection"), terminal.Printable(c.ClientID), app)); err != nil {
		return err
	}
	ctx, cancel = env.UntilSignal()
	defer cancel()
	ids := []string{}
	for _, conn := range list {
		var ended bool
		if ended, err = c.end(ctx, conn.at, conn.ID); err != nil {
			break
		}
		if ended {
			ids = append(ids, conn.ID)
		}
	}
	if err == nil && total > len(list) {
		err = fmt.Errorf("%s remain; repeat the command", terminal.Count(total-len(list), "connection"))
	}
	told := c.tell(env, map[string]any{"client_id": c.ClientID, "app": app, "connections": ids},
		"ended %s of client %s in app %s\n", terminal.Count(len(ids), "connection"), terminal.Printable(c.ClientID), app)
	return cmp.Or(err, missing, told)
}

// countConnections describes how many connections match a query of GET /connections.
func countConnections(ctx context.Context, env terminal.Env, f apiclient.OperatorFlags, query url.Values) string {
	ctx, cancel := context.WithTimeout(ctx, sideQueryTimeout)
	defer cancel()
	query.Set("limit", "1")
	_, total, missing, err := listConnections(ctx, env, f, query)
	switch {
	case err != nil:
		return "all connections"
	case missing != nil:
		return "at least " + terminal.Count(total, "connection")
	}
	return terminal.Count(total, "connection")
}
