package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/dialects"
)

// startDialects enables Pusher and Centrifugo for the app and starts the multi-protocol workload. With a webhook URL, it also adds a rule
// for member events. It uses the control API, because released binaries reject these settings in a configuration file.
func startDialects(ctx context.Context, procs []*proc, webhook string, cfg dialects.Config) (*dialects.Group, error) {
	type m = map[string]any
	for name, section := range (m{
		"pusher":     m{"app_id": dialects.PusherAppID, "key": dialects.PusherKey, "secret": dialects.PusherSecret},
		"centrifugo": json.RawMessage(dialects.CentrifugoSettings),
	}) {
		var err error
		if !poll(ctx, readyMax, func() bool { // refused until every node has announced its feature level
			_, err = procs[0].control(ctx, "PUT", "/apps/demo/dialects/"+name, section)
			return err == nil
		}) {
			return nil, fmt.Errorf("enable %s: %w", name, err)
		}
	}
	if webhook != "" {
		if err := enableMemberEvents(ctx, procs, webhook); err != nil {
			return nil, fmt.Errorf("enable member events: %w", err)
		}
	}
	var addrs []string
	for _, p := range procs {
		addrs = append(addrs, p.Client)
	}
	cfg.HTTP, cfg.Key, cfg.Nodes = &http.Client{Transport: &http.Transport{}}, demoKey, func() []string { return addrs }
	return dialects.Start(ctx, cfg), nil
}

func enableMemberEvents(ctx context.Context, procs []*proc, webhook string) error {
	rule := map[string]any{"id": "members", "source": "channel.members", "target": map[string]any{"url": webhook}}
	_, err := procs[0].control(ctx, "POST", "/apps/demo/rules", rule)
	for _, p := range procs {
		if err != nil {
			break
		}
		poll(ctx, readyMax, func() bool {
			_, err = guest.Call(ctx, "GET", p.Client, "/members", &struct{}{})
			return err == nil
		})
	}
	return err
}

// finishDialects ends the workload and returns its summary and the violations that need no event log.
func finishDialects(ctx context.Context, g *dialects.Group) (summary string, violations []string) {
	g.EndChurn()
	if !poll(ctx, 30*time.Second, func() bool { return g.Unsettled() == "" }) {
		violations = append(violations, g.Unsettled())
	}
	observed := g.Observed()
	for _, v := range observed.Check() {
		violations = append(violations, v.String())
	}
	if len(observed.Streams.Publishes) == 0 || observed.Recoveries() == 0 {
		violations = append(violations, "the Centrifugo workload checked nothing: "+observed.String())
	}
	return observed.String(), violations
}

// attachments returns those of the Ably clients, and two for each session of the multi-protocol workload: one to its channel and one to the
// pseudo-channel of its user.
func (c *campaign) attachments() []checker.Attachment {
	all := c.witness.attachments()
	if c.dialects == nil {
		return all
	}
	for i, s := range c.dialects.Observed().Sessions {
		for _, channel := range s.Channels() {
			all = append(all, checker.Attachment{
				Client: fmt.Sprintf("%s/%d", s.Client, i), Node: c.ps.procs[s.Node].Name, Channel: channel, Asked: s.Asked, Confirmed: s.Confirmed, Left: s.Left,
			})
		}
	}
	return all
}

// pull reads a node's event log, with member events if the campaign has them.
func (c *campaign) pull(p *proc) ([]checker.Event, error) {
	if c.dialects == nil {
		return pull(p)
	}
	return checker.FetchWithMembers(context.Background(), guest, p.Client, 0)
}
