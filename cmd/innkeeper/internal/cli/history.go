package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

// HistoryCmd prints the latest messages of a channel.
type HistoryCmd struct {
	apiclient.ClientFlags
	Channel string `arg:"" help:"Channel name."`
	Limit   int    `default:"20" placeholder:"N" help:"Show the latest N messages. Default: ${default}."`
	Raw     bool   `help:"Show only the data of messages."`
	JSON    bool   `name:"json" help:"Show each message as a line of JSON."`
}

// Help implements kong.HelpProvider.
func (HistoryCmd) Help() string {
	return `Prints the messages in the format of innkeeper subscribe, oldest first. The key needs history on the channel. Reading does not occupy the channel. To save all messages, use innkeeper messages export.

Examples:
  innkeeper history chat:hello
  innkeeper history chat:hello --limit 500 --json | jq .data`
}

// historyMessage is a message as the REST API shows it.
type historyMessage struct {
	ChannelEvent
	Data   json.RawMessage    `json:"data"`
	Action wire.MessageAction `json:"action"`
}

// Run prints the messages.
func (c HistoryCmd) Run(env terminal.Env) error {
	if c.Limit < 1 {
		return terminal.UsageError(fmt.Errorf("--limit: %d is out of range; it must be 1 or more", c.Limit))
	}
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	warnOfWildcards(env, c.Channel)
	messages, err := c.latest(env, base)
	if err != nil {
		return err
	}
	if len(messages) == 0 {
		env.Hint("%s has no history; messages are kept only for channels.retention, unless the namespace sets persist", terminal.Printable(c.Channel))
	}
	for _, m := range slices.Backward(messages) {
		event := m.event(c.Channel)
		if err := event.print(env, c.JSON, c.Raw); err != nil {
			return err
		}
	}
	return nil
}

// latest returns the messages, newest first.
func (c HistoryCmd) latest(env terminal.Env, base apiclient.Client) (messages []historyMessage, err error) {
	ctx, cancel := env.UntilSignal()
	defer cancel()
	for query := (url.Values{"limit": {strconv.Itoa(min(c.Limit, exportPage))}}); query != nil && len(messages) < c.Limit; {
		header, body, err := base.RESTPage(ctx, http.MethodGet, nil, query, "channels", c.Channel, "messages")
		if err != nil {
			return nil, err
		}
		var page []historyMessage
		if err := json.Unmarshal(body, &page); err != nil {
			return nil, apiclient.UnexpectedResponse(base.Redacted(), "client", err)
		}
		messages, query = append(messages, page...), client.NextPage(header)
	}
	return messages[:min(len(messages), c.Limit)], nil
}

func (m historyMessage) event(channel string) ChannelEvent {
	e := m.ChannelEvent
	e.Event, e.Channel = messageKinds[m.Action], channel
	var text *string
	switch err := json.Unmarshal(m.Data, &text); {
	case text != nil && err == nil:
		e.Data, e.Encoding = decodeData(&wire.Message{Shape: wire.ShapeString, Data: []byte(*text), Encoding: e.Encoding})
	case len(m.Data) > 0 && err != nil:
		e.Data = m.Data
	}
	return e
}
