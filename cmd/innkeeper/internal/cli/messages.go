package cli

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/admin"
)

type MessagesCmd struct {
	Usage  messagesUsageCmd  `cmd:"" help:"Show the disk usage of the cluster's stored messages."`
	Export messagesExportCmd `cmd:"" help:"Export a channel's messages as JSON Lines."`
	Import messagesImportCmd `cmd:"" help:"Publish exported messages to a channel."`
	Delete messagesDeleteCmd `cmd:"" help:"Permanently delete the messages of a channel or a client."`

	Deletions  messagesDeletionsCmd  `cmd:"" help:"List deletions and whether all nodes have erased them."`
	AcceptLoss messagesAcceptLossCmd `cmd:"" help:"Discard damaged messages of which no intact copy exists."`
}

type messagesExportCmd struct {
	apiclient.ClientFlags
	Channel string `arg:"" help:"Channel name."`
}

func (messagesExportCmd) Help() string {
	return `Prints one message per line, oldest first. An edited message appears in its latest version, and a deleted one has "action": 2.

Example:
  innkeeper messages export chat:hello > hello.jsonl`
}

// exportPage is how many messages are asked for at a time.
const exportPage = 1000

// Run writes all pages.
func (c messagesExportCmd) Run(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	out := bufio.NewWriter(env.Stdout)
	for query := (url.Values{"direction": {"forwards"}, "limit": {strconv.Itoa(exportPage)}}); query != nil; {
		header, body, err := base.RESTPage(ctx, http.MethodGet, nil, query, "channels", c.Channel, "messages")
		if err != nil {
			return err
		}
		var page []json.RawMessage
		if err := json.Unmarshal(body, &page); err != nil {
			return err
		}
		for _, m := range page {
			var line bytes.Buffer
			if err := json.Compact(&line, m); err != nil {
				return err
			}
			line.WriteByte('\n')
			if _, err := out.Write(line.Bytes()); err != nil {
				return err
			}
		}
		query = client.NextPage(header)
	}
	return out.Flush()
}

type messagesDeleteCmd struct {
	adminFlags
	confirmFlags
	App      string `arg:"" help:"App ID."`
	Channel  string `arg:"" optional:"" filled:"" help:"Channel name. With --client-id, omit it to select all channels."`
	ClientID string `name:"client-id" filled:"" placeholder:"ID" help:"Delete only this client's messages and its edits of other messages. Messages that it deleted stay deleted."`
	Wait     bool   `help:"Wait until all nodes have erased the messages from their files."`
}

func (messagesDeleteCmd) Help() string {
	return `The messages are removed from the memory of all nodes when the command exits, and from their files within a minute. A node that is down erases them when it returns. To confirm that, pass --wait or run innkeeper messages deletions. Backups and the systems that received the messages keep their copies.

Examples:
  innkeeper messages delete demo chat:hello
  innkeeper messages delete demo --client-id ann`
}

// Run deletes.
func (c messagesDeleteCmd) Run(env terminal.Env) error {
	if c.Channel == "" && c.ClientID == "" {
		return terminal.UsageError(errors.New("name a channel, or a client with --client-id"))
	}
	query, what := url.Values{"app": {c.App}}, "all messages"
	if c.Channel != "" {
		query.Set("channel", c.Channel)
	}
	if c.ClientID != "" {
		query.Set("client_id", c.ClientID)
		what += " of client " + terminal.Printable(c.ClientID)
	}
	if c.Channel != "" {
		what += " on channel " + terminal.Printable(c.Channel)
	}
	if err := c.confirm(env, impactf("This permanently deletes %s in app %s.", what, terminal.Printable(c.App))); err != nil {
		return err
	}
	got, err := post[deletionResult](env, c.OperatorFlags, query, "messages", "delete")
	if err != nil {
		return err
	}
	if !c.Wait {
		return c.tell(env, got, "%s\n", got.describe(""))
	}
	if err := c.awaitErasure(env); err != nil {
		return err
	}
	return c.tell(env, got, "%s\n", got.describe(", and erased from the files of all nodes"))
}

// deletionResult is the answer to POST /messages/delete.
type deletionResult struct {
	Deleted map[string]string   `json:"deleted"`
	Found   admin.FoundMessages `json:"found"`
}

func (r deletionResult) describe(erased string) string {
	switch f := r.Found; {
	case !f.Complete:
		return fmt.Sprintf("deleted%s (messages: at least %d; the count did not finish, but the deletion applies to all)", erased, f.Messages)
	case f.Messages == 0:
		return "found no messages to delete; if you expected some, check the spelling and case of the channel or client ID"
	default:
		return fmt.Sprintf("deleted%s (messages: %d, channels: %d)", erased, f.Messages, f.Channels)
	}
}
