package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"innkeeper/cluster"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/admin"
)

type messagesCmd struct {
	Usage  messagesUsageCmd  `cmd:"" help:"Show the disk usage of a node's stored messages."`
	Export messagesExportCmd `cmd:"" help:"Export a channel's messages as JSON Lines."`
	Import messagesImportCmd `cmd:"" help:"Publish exported messages to a channel."`
	Delete messagesDeleteCmd `cmd:"" help:"Permanently delete the messages of a channel or a client."`

	Deletions  messagesDeletionsCmd  `cmd:"" help:"List deletions and whether all nodes have erased them."`
	AcceptLoss messagesAcceptLossCmd `cmd:"" help:"Discard damaged messages of which no intact copy exists."`
}

type messagesUsageCmd struct {
	adminFlags
	Channels int `placeholder:"N" help:"Also list the N largest channels."`
}

func (messagesUsageCmd) Help() string {
	return `Shows the stored messages on the queried node, both as an owner and as a replica. BYTES is the uncompressed size. The command also lists nodes that are stopping, rejecting messages or still copying them, which happens after a node is added or removed.`
}

// Run shows what is on disk.
func (c messagesUsageCmd) Run(w world) error {
	path := "/messages"
	if c.Channels != 0 {
		path += "?channels=" + strconv.Itoa(c.Channels)
	}
	err := show(w, c.adminFlags, path, func(_ context.Context, _ remote, page admin.StoredPage, out io.Writer) error {
		fmt.Fprintln(out, "APP\tNAMESPACE\tCHANNELS\tPUBLISHES\tBYTES")
		for _, m := range page.Messages {
			fmt.Fprintf(out, "%s\t%s\t%d\t%d\t%d\n", printable(m.App), printable(m.Namespace), m.Channels, m.Publishes, m.Bytes)
		}
		if len(page.Largest) > 0 {
			fmt.Fprintln(out, "\nAPP\tCHANNEL\tPUBLISHES\tBYTES")
		}
		for _, ch := range page.Largest {
			fmt.Fprintf(out, "%s\t%s\t%d\t%d\n", printable(ch.App), printable(ch.Channel), ch.Publishes, ch.Bytes)
		}
		return nil
	})
	if err != nil || c.JSON {
		return err
	}
	return c.nodes(w)
}

// nodes says which nodes lack messages, refuse them, or are stopping. While there is one of the first or the last, no other must be removed.
func (c messagesUsageCmd) nodes(w world) error {
	ctx, cancel := w.untilSignal()
	defer cancel()
	missing, err := c.eachNode(ctx, w, func(m cluster.MemberStatus, at remote) error {
		node := m.Node
		if m.State == "leaving" {
			fmt.Fprintf(w.stderr, "innkeeper: node %s is stopping; wait for its end before you stop another\n", node)
		}
		page, err := get[admin.StoredPage](ctx, at, "/messages")
		if said, ok := errors.AsType[*refusal](err); ok && said.status == http.StatusNotFound {
			s, err := get[cluster.Status](ctx, at, "/cluster")
			if err == nil && s.Node != node {
				err = anotherAt(at)
			}
			return err // or nil: nodes of the first release keep none on disk
		}
		if err != nil {
			return err
		}
		if page.Node != node {
			return anotherAt(at)
		}
		if page.Lacking > 0 {
			fmt.Fprintf(w.stderr, "innkeeper: node %s still fetches messages of %d partitions from other nodes; %d MB have arrived\n", node, page.Lacking, page.Fetched/1e6)
		}
		if page.Copying > 0 {
			fmt.Fprintf(w.stderr, "innkeeper: node %s still copies messages of %d partitions to other nodes\n", node, page.Copying)
		}
		if page.Unrepairable > 0 {
			fmt.Fprintf(w.stderr, "innkeeper: node %s has damaged messages in %d partitions and can reach no intact copy; see innkeeper messages accept-loss --help\n", node, page.Unrepairable)
		} else if page.Damaged > 0 {
			fmt.Fprintf(w.stderr, "innkeeper: node %s is repairing damaged messages in %d partitions\n", node, page.Damaged)
		}
		if page.Refusing {
			fmt.Fprintf(w.stderr, "innkeeper: node %s refuses messages: its disk is almost full or too slow\n", node)
		}
		return nil
	})
	if missing != nil {
		fmt.Fprintf(w.stderr, "innkeeper: whether all nodes have their messages is unknown: %v\n", missing)
	}
	return err
}

type messagesExportCmd struct {
	clientFlags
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
func (c messagesExportCmd) Run(w world) error {
	base, key, err := c.open(w)
	if err != nil {
		return err
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	out := bufio.NewWriter(w.stdout)
	for query := (url.Values{"direction": {"forwards"}, "limit": {strconv.Itoa(exportPage)}}); query != nil; {
		header, body, err := restPage(ctx, base, key, http.MethodGet, nil, query, "channels", c.Channel, "messages")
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

type messagesImportCmd struct {
	clientFlags
	Channel string `arg:"" help:"Channel name."`
}

func (messagesImportCmd) Help() string {
	return `Reads messages from standard input and publishes them in order with their original IDs. They get new serials and timestamps, and subscribers receive them. Edited messages are published in their latest version, and deleted ones are skipped.

Example:
  innkeeper messages import chat:hello < hello.jsonl`
}

// importLine bounds one message.
const importLine = 16 << 20

// Run publishes each line.
func (c messagesImportCmd) Run(w world) error {
	if w.stdin == nil {
		return &exitError{exitUsage, errors.New("there is nothing to import: give the exported file as standard input")}
	}
	base, key, err := c.open(w)
	if err != nil {
		return err
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	w.hintInput("reading messages from the terminal; end with Ctrl-D")
	next, published, deleted := 1, 0, 0 // next is the first line that is not done
	err = w.eachLine(ctx, importLine, func(text []byte) error {
		if len(bytes.TrimSpace(text)) == 0 {
			next++
			return nil
		}
		message, err := importable(text)
		if err != nil {
			return fmt.Errorf("line %d is not a valid message: %w", next, err)
		}
		if message == nil {
			next++
			deleted++
			return nil
		}
		if _, err := rest(ctx, base, key, http.MethodPost, message, "channels", c.Channel, "messages"); err != nil {
			return fmt.Errorf("line %d: %w", next, err)
		}
		next++
		published++
		return nil
	})
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("stopped by a signal; published %s. Continue with line %d: within channels.retention its message is not published twice",
			number(published, "message"), next)
	}
	if deleted > 0 {
		fmt.Fprintf(w.stderr, "innkeeper: left out %s\n", number(deleted, "deleted message"))
	}
	if err == nil {
		w.hint("published %s to %s", number(published, "message"), printable(c.Channel))
	}
	return err
}

// importable is what to publish of an exported message, nil if it was deleted: history has it with its last data.
func importable(exported []byte) ([]byte, error) {
	var m map[string]json.RawMessage
	if err := json.Unmarshal(exported, &m); err != nil {
		return nil, err
	}
	var action wire.MessageAction
	if text := m["action"]; text != nil {
		if err := json.Unmarshal(text, &action); err != nil {
			return nil, fmt.Errorf("action: %w", err)
		}
	}
	if action == wire.MessageDelete {
		return nil, nil
	}
	message := map[string]json.RawMessage{}
	for _, field := range []string{"id", "name", "data", "encoding", "clientId", "extras"} {
		if v, ok := m[field]; ok {
			message[field] = v
		}
	}
	return json.Marshal(message)
}

type messagesDeleteCmd struct {
	adminFlags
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
func (c messagesDeleteCmd) Run(w world) error {
	if c.Channel == "" && c.ClientID == "" {
		return &exitError{exitUsage, errors.New("name a channel, or a client with --client-id")}
	}
	query := url.Values{"app": {c.App}}
	if c.Channel != "" {
		query.Set("channel", c.Channel)
	}
	if c.ClientID != "" {
		query.Set("client_id", c.ClientID)
	}
	got, err := post[map[string]any](w, c.operatorFlags, query, "messages", "delete")
	if err != nil {
		return err
	}
	if !c.Wait {
		return c.tell(w, got, "deleted\n")
	}
	if err := c.awaitErasure(w); err != nil {
		return err
	}
	return c.tell(w, got, "deleted, and erased from the files of all nodes\n")
}
