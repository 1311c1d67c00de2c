package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"text/tabwriter"
	"time"

	"innkeeper/raftstore/workers"
	"innkeeper/transport/work"
)

type workersCmd struct {
	List   workersListCmd   `cmd:"" default:"withargs" help:"List the worker groups, or show one with its workers, channels and recent failures."`
	Create workersCreateCmd `cmd:"" help:"Create a worker group without starting a worker."`
	Delete workersDeleteCmd `cmd:"" help:"Delete a worker group that has no workers."`
}

type workersListCmd struct {
	clientFlags
	Group   string `arg:"" optional:"" filled:"" help:"Show this group in detail."`
	Channel string `filled:"" placeholder:"NAME" help:"With a group: show only this channel."`
	Limit   int    `default:"20" placeholder:"N" help:"With a group: show up to N assigned and N waiting channels. Default: ${default}."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

func (workersListCmd) Help() string {
	return `The key needs "work" or "channel-metadata" on a group's prefix.

Examples:
  innkeeper workers
  innkeeper workers feeds --channel feed:eur`
}

// askGroups makes a request of the worker API, and decodes the answer into v.
func askGroups(w world, c clientFlags, method string, body []byte, query url.Values, v any, path ...string) error {
	base, key, err := c.open(w)
	if err != nil {
		return err
	}
	ctx, cancel := w.untilSignal()
	defer cancel()
	_, answer, err := restPage(ctx, base, key, method, body, query, append([]string{work.Path[1:]}, path...)...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(answer, v); err != nil {
		return foreign(base.Redacted(), "client", err)
	}
	return nil
}

// Run shows groups.
func (c workersListCmd) Run(w world) error {
	table := tabwriter.NewWriter(w.stdout, 0, 0, 2, ' ', 0)
	if c.Group == "" {
		var list struct{ Groups []workers.Group }
		if err := askGroups(w, c.clientFlags, http.MethodGet, nil, nil, &list); err != nil {
			return err
		}
		if c.JSON {
			return writeJSON(w.stdout, list.Groups)
		}
		if len(list.Groups) == 0 {
			w.hint("there are no worker groups that this key can read; start one with: %s work --help", programName())
		}
		printGroups(w, table, list.Groups...)
		return table.Flush()
	}
	var d workers.Details
	query := url.Values{"limit": {strconv.Itoa(c.Limit)}, "channel": {c.Channel}}
	if err := askGroups(w, c.clientFlags, http.MethodGet, nil, query, &d, c.Group, "details"); err != nil {
		return err
	}
	if c.JSON {
		return writeJSON(w.stdout, d)
	}
	printGroups(w, table, d.Group)
	printDetails(table, &d)
	return table.Flush()
}

func printGroups(w world, table io.Writer, groups ...workers.Group) {
	fmt.Fprintln(table, "GROUP\tPREFIX\tWORKERS\tCAPACITY\tASSIGNED\tWAITING\tFINISHED\tFAILURES")
	for _, g := range groups {
		fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d\n", g.ID, cmp.Or(printable(g.Prefix), `""`), g.Workers, g.Capacity, g.Assigned, g.Waiting, g.Finished, g.Failed)
		if g.LimitedBy != "" {
			w.hint("channels of %s are waiting because %s has reached its limit on assignments; see: %s limits get %[2]s", g.ID, printable(g.LimitedBy), programName())
		}
	}
}

func printDetails(table io.Writer, d *workers.Details) {
	at := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	fmt.Fprintln(table, "\nWORKER\tSTATE\tASSIGNED\tCAPACITY\tJOINED")
	for _, one := range d.WorkerList {
		state := "active"
		if one.Draining {
			state = "draining"
		} else if one.Failing {
			state = "failing"
		}
		fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%s\n", one.ID, state, one.Assigned, one.Capacity, at(one.JoinedMs))
	}
	fmt.Fprintln(table, "\nCHANNEL\tSTATE\tWORKER\tFENCING TOKEN\tOCCUPIED SINCE")
	for _, ch := range d.Channels {
		token := "-"
		if ch.Token != 0 {
			token = strconv.FormatUint(ch.Token, 10)
		}
		if ch.RetryMs != 0 {
			ch.State += " until " + at(ch.RetryMs)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", printable(ch.Name), ch.State, cmp.Or(ch.Worker, "-"), token, at(ch.SinceMs))
	}
	if len(d.Failures) > 0 {
		fmt.Fprintln(table, "\nFAILED AT\tWORKER\tCHANNEL\tERROR")
	}
	for _, f := range d.Failures {
		f.Error += map[string]string{workers.DuringStop: " (while stopping)", workers.DuringFinalRun: " (final run)"}[f.During]
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", at(f.TimeMs), cmp.Or(f.Worker, "-"), printable(cmp.Or(f.Channel, "-")), escaped(f.Error))
	}
}

type workersCreateCmd struct {
	clientFlags
	Group  string `arg:"" filled:"" help:"Group ID."`
	Prefix string `required:"" placeholder:"TEXT" help:"The group serves the channels whose names start with this text."`
}

func (workersCreateCmd) Help() string {
	return `An autoscaler can then read the group's counts before the first worker runs.

Example:
  innkeeper workers create feeds --prefix feed:`
}

// Run creates a group.
func (c workersCreateCmd) Run(w world) error {
	body, _ := json.Marshal(map[string]string{"prefix": c.Prefix})
	var g workers.Group
	if err := askGroups(w, c.clientFlags, http.MethodPut, body, nil, &g, c.Group); err != nil {
		return err
	}
	table := tabwriter.NewWriter(w.stdout, 0, 0, 2, ' ', 0)
	printGroups(w, table, g)
	return table.Flush()
}

type workersDeleteCmd struct {
	clientFlags
	Group string `arg:"" filled:"" help:"Group ID."`
}

func (workersDeleteCmd) Help() string { return "Example:\n  innkeeper workers delete feeds" }

// Run deletes a group.
func (c workersDeleteCmd) Run(w world) error {
	return askGroups(w, c.clientFlags, http.MethodDelete, nil, nil, new(struct{}), c.Group)
}
