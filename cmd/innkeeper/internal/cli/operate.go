package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// post has a node do something, or the one that it points to, and decodes the answer.
func post[T any](env terminal.Env, flags apiclient.OperatorFlags, query url.Values, path ...string) (v T, err error) {
	base, err := flags.Open(env)
	if err != nil {
		return v, err
	}
	if err := flags.CheckToken(env); err != nil {
		return v, err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	u := base.At(path...)
	u.RawQuery = query.Encode()
	body, err := u.Call(ctx, http.MethodPost)
	if err != nil {
		return v, err
	}
	if err := json.Unmarshal(body, &v); err != nil {
		return v, apiclient.UnexpectedResponse(base.Redacted(), "admin", err)
	}
	return v, nil
}

type clusterLeaderCmd struct {
	Transfer leaderTransferCmd `cmd:"" help:"Transfer leadership to a voter that has caught up."`
}

type leaderTransferCmd struct {
	adminFlags
}

func (leaderTransferCmd) Help() string {
	return `Use this command before maintenance on the leader's host or disk. Clients are not affected. A leader that receives SIGTERM transfers leadership automatically.`
}

// Run hands leadership over and says who leads.
func (c leaderTransferCmd) Run(env terminal.Env) error {
	got, err := post[struct{ Leader string }](env, c.OperatorFlags, nil, "cluster", "leader", "transfer")
	if err != nil {
		return err
	}
	return c.tell(env, map[string]string{"leader": got.Leader}, "%s leads\n", got.Leader)
}

type clusterRemoveCmd struct {
	adminFlags
	confirmFlags
	Node  string `arg:"" help:"Node ID or name, as shown by innkeeper cluster members."`
	Force bool   `help:"Remove a node that was declared dead even if it still responds."`
}

func (clusterRemoveCmd) Help() string {
	return `Removes a permanently failed node from the Raft configuration and the member list. A live node must be stopped first. If a removed node starts again on its data directory, it joins as a new member.`
}

// impact describes the removal, with the node's name and state if the cluster answers in time.
func (c clusterRemoveCmd) impact(ctx context.Context, env terminal.Env) string {
	ctx, cancel := context.WithTimeout(ctx, sideQueryTimeout)
	defer cancel()
	var status cluster.Status
	if base, err := c.Open(env); err == nil {
		status, _ = apiclient.Get[cluster.Status](ctx, base, "/cluster") // the removal reports the error
	}
	if id, err := findNode(status.Members, c.Node); err == nil {
		c.Node = id
	}
	others := map[string]bool{}
	for _, m := range status.Members {
		if m.Node != c.Node && m.State != "dead" {
			others[m.Node] = true
		}
	}
	remaining := ""
	if len(others) > 0 {
		remaining = ", which continues with " + terminal.Count(len(others), "running node")
	}
	return fmt.Sprintf("This removes node %s from the cluster%s. Stored messages of which it has the only copy are discarded.", terminal.Escape(describeNode(status, c.Node)), remaining)
}

// Run removes the node.
func (c clusterRemoveCmd) Run(env terminal.Env) error {
	if err := c.confirm(env, func(ctx context.Context) string { return c.impact(ctx, env) }); err != nil {
		return err
	}
	query := url.Values{}
	if c.Force {
		query.Set("force", "true")
	}
	got, err := postToMember[struct{ Removed string }](env, c.OperatorFlags, query, c.Node, "remove")
	if err != nil {
		return err
	}
	return c.tell(env, map[string]string{"removed": got.Removed}, "%s is removed\n", got.Removed)
}
