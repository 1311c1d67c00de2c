package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"innkeeper/cluster"
)

type connectionsCmd struct {
	List connectionsListCmd `cmd:"" help:"List client connections."`
	End  connectionsEndCmd  `cmd:"" help:"Close a client connection."`
}

// connection is a client's connection as its node shows it.
type connection struct {
	Node        string    `json:"node"`
	ID          string    `json:"id"`
	App         string    `json:"app"`
	ClientID    string    `json:"client_id,omitempty"`
	Remote      string    `json:"remote"`
	Since       time.Time `json:"since"`
	Attachments int       `json:"attachments"`
	OutboxBytes int       `json:"outbox_bytes"`
}

type connectionsListCmd struct {
	adminFlags
	watchFlags
	App      string `placeholder:"ID" help:"List only this app's connections."`
	ClientID string `name:"client-id" placeholder:"ID" help:"List only this client's connections."`
	Limit    int    `default:"50" placeholder:"N" help:"Show at most N connections per node, 1 to 10000, slowest readers first. Default: ${default}."`
}

func (connectionsListCmd) Help() string {
	return `Queries every node at its admin address. WAITING is the amount of data queued for the client.

Examples:
  innkeeper connections list
  innkeeper connections list --client-id ada`
}

// Run lists connections.
func (c connectionsListCmd) Run(w world) error {
	query := url.Values{"limit": {strconv.Itoa(c.Limit)}}
	if c.App != "" {
		query.Set("app", c.App)
	}
	if c.ClientID != "" {
		query.Set("client_id", c.ClientID)
	}
	return c.run(w, func(ctx context.Context, out io.Writer) error {
		list, total := []connection{}, 0
		missing, err := c.eachNode(ctx, w, func(m cluster.MemberStatus, at remote) error {
			at = at.at("connections")
			at.RawQuery = query.Encode()
			body, err := call(ctx, http.MethodGet, at, "")
			if err != nil {
				return err
			}
			var page struct {
				Node        string
				Total       int
				Connections []connection
			}
			if err := json.Unmarshal(body, &page); err != nil || page.Node != m.Node {
				return anotherAt(at)
			}
			for _, conn := range page.Connections {
				conn.Node = cmp.Or(m.Name, page.Node)
				list = append(list, conn)
			}
			total += page.Total
			return nil
		})
		if err != nil {
			return err
		}
		if c.JSON {
			err = writeJSON(out, list)
		} else {
			err = drawConnections(out, list)
		}
		if len(list) < total && !c.JSON && tty(w.stdout) {
			fmt.Fprintf(out, "%d of %d connections; raise --limit to see more\n", len(list), total)
		}
		return cmp.Or(err, missing)
	})
}

func drawConnections(out io.Writer, list []connection) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CONNECTION\tNODE\tAPP\tCLIENT\tFROM\tSINCE\tCHANNELS\tWAITING")
	for _, c := range list {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\t%d\t%d\n", c.ID, c.Node, orDash(c.App), orDash(printable(c.ClientID)), c.Remote,
			c.Since.UTC().Format(time.RFC3339), c.Attachments, c.OutboxBytes)
	}
	return table.Flush()
}

type connectionsEndCmd struct {
	adminFlags
	ID        string `arg:"" help:"Connection ID, as shown by innkeeper connections list."`
	Reconnect bool   `help:"Let the client reconnect and resume immediately."`
}

func (connectionsEndCmd) Help() string {
	return `The client receives an error, and official SDKs stay disconnected until the application reconnects. To keep a client out, also revoke its key or token.

Example:
  innkeeper connections end KVSD8D3qzRMs`
}

// errFound ends a search.
var errFound = errors.New("found")

// Run ends a connection, at whichever node it is.
func (c connectionsEndCmd) Run(w world) error {
	ctx, cancel := w.untilSignal()
	defer cancel()
	token, err := c.token(w)
	if err != nil {
		return err
	}
	missing, err := c.eachNode(ctx, w, func(_ cluster.MemberStatus, at remote) error {
		at = at.at("connections", segment(c.ID), "end")
		at.RawQuery = url.Values{"reconnect": {strconv.FormatBool(c.Reconnect)}}.Encode()
		_, err := call(ctx, http.MethodPost, at, token)
		if said, ok := errors.AsType[*refusal](err); ok && said.status == http.StatusNotFound && strings.Contains(said.text, "has no connection") {
			return nil
		}
		if err != nil {
			return err
		}
		return errFound
	})
	switch {
	case errors.Is(err, errFound) && c.JSON:
		return writeJSON(w.stdout, map[string]string{"ended": c.ID})
	case errors.Is(err, errFound):
		_, err = fmt.Fprintf(w.stdout, "connection %s is ended\n", c.ID)
		return err
	case err != nil:
		return err
	case missing != nil:
		return missing
	}
	return fmt.Errorf("no node has a connection %q; it may have ended. List them with: innkeeper connections list", c.ID)
}
