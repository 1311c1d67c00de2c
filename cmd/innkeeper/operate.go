package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"innkeeper/cluster"
)

// post has a node do something, or the one that it points to, and decodes the answer.
func post[T any](w world, flags operatorFlags, query url.Values, path ...string) (v T, err error) {
	base, err := flags.open(w, "admin", flags.Admin)
	if err != nil {
		return v, err
	}
	token, err := flags.token(w)
	if err != nil {
		return v, err
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	u := base.at(path...)
	u.RawQuery = query.Encode()
	body, err := call(ctx, http.MethodPost, u, token)
	if err != nil {
		return v, err
	}
	if err := json.Unmarshal(body, &v); err != nil {
		return v, foreign(base.Redacted(), "admin", err)
	}
	return v, nil
}

type clusterLeaderCmd struct {
	Transfer leaderTransferCmd `cmd:"" help:"Transfer leadership to the most up-to-date node."`
}

type leaderTransferCmd struct {
	adminFlags
}

func (leaderTransferCmd) Help() string {
	return `Use this command before maintenance on the leader's host or disk. Clients are not affected. A leader that receives SIGTERM transfers leadership automatically.`
}

// Run hands leadership over and says who leads.
func (c leaderTransferCmd) Run(w world) error {
	got, err := post[struct{ Leader string }](w, c.operatorFlags, nil, "cluster", "leader", "transfer")
	if err != nil {
		return err
	}
	return c.tell(w, map[string]string{"leader": got.Leader}, "%s leads\n", got.Leader)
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
func (c clusterRemoveCmd) impact(ctx context.Context, w world) string {
	ctx, cancel := context.WithTimeout(ctx, sideQueryTimeout)
	defer cancel()
	var status cluster.Status
	if base, err := c.open(w, "admin", c.Admin); err == nil {
		status, _ = get[cluster.Status](ctx, base, "/cluster") // the removal reports the error
	}
	others := map[string]bool{}
	for _, m := range status.Members {
		if m.Node != c.Node && m.State != "dead" {
			others[m.Node] = true
		}
	}
	remaining := ""
	if len(others) > 0 {
		remaining = ", which continues with " + number(len(others), "running node")
	}
	return fmt.Sprintf("This removes node %s from the cluster%s. Stored messages of which it has the only copy are discarded.", escaped(nodeLabel(status, c.Node)), remaining)
}

// Run removes the node.
func (c clusterRemoveCmd) Run(w world) (err error) {
	if c.Node, err = c.nodeID(w, c.Node); err != nil {
		return err
	}
	if err := c.confirm(w, func(ctx context.Context) string { return c.impact(ctx, w) }); err != nil {
		return err
	}
	query := url.Values{}
	if c.Force {
		query.Set("force", "true")
	}
	got, err := post[struct{ Removed string }](w, c.operatorFlags, query, "cluster", "members", segment(c.Node), "remove")
	if err != nil {
		return err
	}
	return c.tell(w, map[string]string{"removed": got.Removed}, "%s is removed\n", got.Removed)
}

// stream makes one request for a backup, and returns the answer if it is good.
func stream(ctx context.Context, u remote, token string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	resp, err := watched(r, backupSilence, func(r *http.Request) (*http.Response, error) { return u.do(r, token) })
	if err == nil && resp.StatusCode == http.StatusOK {
		return resp, nil
	}
	_, err = answerOf(resp, err)
	return nil, err
}
