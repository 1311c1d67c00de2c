package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"text/tabwriter"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
	"innkeeper/transport/errcode"
)

type PresenceCmd struct {
	List  presenceListCmd  `cmd:"" help:"List a channel's presence members."`
	Users presenceUsersCmd `cmd:"" help:"List the users of all channels, as recorded by member events."`
	Enter presenceEnterCmd `cmd:"" help:"Enter a channel's presence set until you press Ctrl-C."`
}

// member is a member of a presence set as the REST API shows it.
type member struct {
	ClientID     string          `json:"clientId"`
	ConnectionID string          `json:"connectionId"`
	Timestamp    int64           `json:"timestamp"`
	Encoding     string          `json:"encoding,omitempty"`
	Data         json.RawMessage `json:"data,omitempty"`
}

type presenceListCmd struct {
	apiclient.ClientFlags
	Channel  string `arg:"" help:"Channel name."`
	ClientID string `name:"client-id" placeholder:"ID" help:"List only this client."`
	JSON     bool   `name:"json" help:"Print JSON."`
}

func (presenceListCmd) Help() string {
	return `Follow changes with: innkeeper subscribe CHANNEL --no-messages --presence

Example:
  innkeeper presence list chat:hello`
}

// Run lists members.
func (c presenceListCmd) Run(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	query := url.Values{"limit": {"1000"}}
	if c.ClientID != "" {
		query.Set("clientId", c.ClientID)
	}
	list, err := apiclient.Pages[member](ctx, base, query, "channels", c.Channel, "presence")
	if err != nil {
		return err
	}
	for i := range list {
		m := &wire.Message{Encoding: list[i].Encoding}
		if text := ""; len(list[i].Data) > 0 && json.Unmarshal(list[i].Data, &text) == nil {
			m.Shape, m.Data = wire.ShapeString, []byte(text)
			data, rest := decodeData(m)
			list[i].Encoding = rest
			if list[i].Data, err = json.Marshal(data); err != nil {
				return err
			}
		}
	}
	if c.JSON {
		return terminal.WriteJSON(env.Stdout, list)
	}
	table := tabwriter.NewWriter(env.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "CLIENT\tSINCE\tCONNECTION\tDATA")
	for _, m := range list {
		text := string(m.Data)
		var plain string
		if json.Unmarshal(m.Data, &plain) == nil {
			text = plain
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", terminal.Printable(m.ClientID), time.UnixMilli(m.Timestamp).UTC().Format(time.RFC3339), m.ConnectionID, terminal.OrDash(terminal.Escape(text)))
	}
	return table.Flush()
}

type presenceEnterCmd struct {
	apiclient.ClientFlags
	Channel  string `arg:"" help:"Channel name."`
	ClientID string `name:"client-id" arg:"" help:"Client ID of the member."`
	Data     string `placeholder:"TEXT" help:"Presence data. A JSON object or array is sent as JSON."`
}

func (presenceEnterCmd) Help() string {
	return `Example:
  innkeeper presence enter chat:hello ada --data '{"status":"typing"}'`
}

// Run stays present until a signal.
func (c presenceEnterCmd) Run(env terminal.Env) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	p := &entry{cmd: c, left: make(chan struct{}, 1)}
	p.beforeClose = p.leave
	p.prepare(env, base, p, client.Options{})
	m := frame.Member{Action: frame.Enter, ClientID: c.ClientID}
	if c.Data != "" {
		m.Kind, m.Data = frame.StringData, []byte(c.Data)
		if isObject(m.Data) {
			m.Encoding = "json"
		}
	}
	p.Lock()
	p.Attach(c.Channel, wire.ModePresence)
	p.Announce(c.Channel, m)
	p.Unlock()
	return p.follow()
}

// entry is a run of the command.
type entry struct {
	realtime
	cmd  presenceEnterCmd
	in   bool
	left chan struct{} // receives a value when the leave is answered
}

// leaveTimeout is how long the command waits for the cluster to confirm that the member has left.
const leaveTimeout = 5 * time.Second

// leave removes the member and waits for the confirmation. A close would remove it too, but is confirmed before that has happened.
func (p *entry) leave() {
	p.Lock()
	present := p.in && !p.closing && p.IsConnected()
	if present {
		p.Announce(p.cmd.Channel, frame.Member{Action: frame.Leave, ClientID: p.cmd.ClientID})
	}
	p.Unlock()
	if present {
		select {
		case <-p.left:
		case <-time.After(leaveTimeout):
		}
	}
}

// Answered implements client.Events.
func (p *entry) Answered(request *client.Publish, _ []string, refused *errcode.Error) {
	switch {
	case request.Members[len(request.Members)-1].Action == frame.Leave:
		p.left <- struct{}{}
	case refused != nil:
		p.end(errors.New(refused.Message))
	case !p.in:
		p.in = true
		fmt.Fprintf(p.env.Stdout, "%s is present on %s; leave with Ctrl-C\n", terminal.Printable(p.cmd.ClientID), terminal.Printable(p.cmd.Channel))
	}
}
