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
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"innkeeper/cmd/internal/client"
)

type channelsCmd struct {
	List channelsListCmd `cmd:"" help:"List open channels, largest first."`
	Get  channelsGetCmd  `cmd:"" help:"Show a channel's occupancy."`
}

// watchFlags are what commands take that can show their answer again and again.
type watchFlags struct {
	Watch bool          `short:"w" help:"Refresh the output until you press Ctrl-C."`
	Every time.Duration `default:"2s" placeholder:"DURATION" help:"Refresh interval for --watch. Default: ${default}."`
}

// everyLeast keeps a slip of the keyboard from becoming a load.
const everyLeast = 100 * time.Millisecond

// run draws once, or until a signal. On a terminal each picture replaces the one before. What has been seen once is waited for when a
// node restarts.
func (f watchFlags) run(w world, draw func(ctx context.Context, out io.Writer) error) error {
	if f.Watch && f.Every < everyLeast {
		return &exitError{exitUsage, fmt.Errorf("--every: %v is out of range; it must be %v or more", f.Every, everyLeast)}
	}
	ctx, cancel := w.whileRead()
	defer cancel()
	for seen := false; ; {
		var picture strings.Builder
		err := draw(ctx, &picture)
		if f.Watch && ctx.Err() != nil {
			return nil
		}
		text := picture.String()
		seen = seen || text != ""
		if f.Watch && tty(w.stdout) {
			text = "\x1b[H\x1b[2J" + text
		}
		if _, failed := io.WriteString(w.stdout, text); failed != nil {
			return failed
		}
		said, refused := errors.AsType[*refusal](err)
		if !f.Watch || err != nil && (!seen || refused && said.status < 500) {
			return err
		}
		if err != nil {
			fmt.Fprintf(w.stderr, "innkeeper: %v\n", err)
		}
		if !pause(ctx, f.Every) {
			return nil
		}
	}
}

// channelDetails is a channel as the REST API shows it.
type channelDetails struct {
	Name   string `json:"name"`
	Status struct {
		IsActive  bool
		Occupancy struct{ Metrics occupancyMetrics }
	}
}

type occupancyMetrics struct {
	Connections         int `json:"connections"`
	Publishers          int `json:"publishers"`
	Subscribers         int `json:"subscribers"`
	PresenceConnections int `json:"presenceConnections"`
	PresenceMembers     int `json:"presenceMembers"`
	PresenceSubscribers int `json:"presenceSubscribers"`
}

// shownChannel is a channel as --json shows it.
type shownChannel struct {
	Channel string `json:"channel"`
	Open    bool   `json:"open"`
	occupancyMetrics
}

type channelsListCmd struct {
	appFlags
	watchFlags
	Prefix string `arg:"" optional:"" help:"List only channels with this prefix."`
	Sort   string `default:"size" enum:"size,name" placeholder:"ORDER" help:"Sort by size (most connections first) or name. Default: ${default}."`
	Limit  int    `default:"50" placeholder:"N" help:"Show at most N channels; 0 shows all. Default: ${default}."`
	JSON   bool   `name:"json" help:"Print JSON."`
}

func (channelsListCmd) Help() string {
	return `Lists the channels of the key's app, for which the key needs channel-metadata on all channels, or those of the app named by --app.

Examples:
  innkeeper channels list
  innkeeper channels list chat: --watch
  innkeeper channels list --app shop
  innkeeper channels list --limit 0 --json | jq -r '.[].channel'`
}

// Run lists channels.
func (c channelsListCmd) Run(w world) error {
	if c.Limit < 0 {
		return &exitError{exitUsage, fmt.Errorf("--limit: %d is out of range; it must be 0 (all) or more", c.Limit)}
	}
	fetch, err := c.source(w)
	if err != nil {
		return err
	}
	note := sync.OnceFunc(func() { c.noteDefaultApp(w) })
	return c.run(w, func(ctx context.Context, out io.Writer) error {
		list, err := fetch(ctx)
		if err != nil {
			return err
		}
		note()
		total := len(list)
		slices.SortFunc(list, func(a, b channelDetails) int {
			if c.Sort == "size" {
				return cmp.Or(cmp.Compare(b.Status.Occupancy.Metrics.Connections, a.Status.Occupancy.Metrics.Connections), strings.Compare(a.Name, b.Name))
			}
			return strings.Compare(a.Name, b.Name)
		})
		if c.Limit > 0 {
			list = list[:min(len(list), c.Limit)]
		}
		if c.JSON {
			shown := make([]shownChannel, 0, len(list))
			for _, ch := range list {
				shown = append(shown, shownChannel{ch.Name, true, ch.Status.Occupancy.Metrics})
			}
			return writeJSON(out, shown)
		}
		table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintln(table, "CHANNEL\tCONNECTIONS\tPUBLISHERS\tSUBSCRIBERS\tPRESENT")
		for _, ch := range list {
			m := ch.Status.Occupancy.Metrics
			fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\n", printable(ch.Name), m.Connections, m.Publishers, m.Subscribers, m.PresenceMembers)
		}
		if err := table.Flush(); err != nil {
			return err
		}
		if len(list) < total && tty(w.stdout) {
			fmt.Fprintf(out, "%d of %d channels; --limit 0 shows all\n", len(list), total)
		}
		return nil
	})
}

// source returns a function that lists all matching channels, from the client API or the admin API.
func (c channelsListCmd) source(w world) (func(context.Context) ([]channelDetails, error), error) {
	if c.App != "" {
		base, err := c.openAdmin(w)
		return func(ctx context.Context) ([]channelDetails, error) { return c.listAsOperator(ctx, base) }, err
	}
	base, key, err := c.open(w)
	return func(ctx context.Context) ([]channelDetails, error) {
		return pages[channelDetails](ctx, base, key, url.Values{"by": {"value"}, "prefix": {c.Prefix}, "limit": {"1000"}}, "channels")
	}, err
}

func (c channelsListCmd) listAsOperator(ctx context.Context, base remote) (list []channelDetails, err error) {
	at, query := base.at(), url.Values{"app": {c.App}, "prefix": {c.Prefix}, "limit": {"1000"}}
	for {
		at.RawQuery = query.Encode()
		page, err := get[struct {
			Channels []struct {
				Channel   string
				Occupancy occupancyMetrics
			}
			Next string
		}](ctx, at, "/channels")
		if err != nil {
			return nil, err
		}
		for _, item := range page.Channels {
			ch := channelDetails{Name: item.Channel}
			ch.Status.Occupancy.Metrics = item.Occupancy
			list = append(list, ch)
		}
		if page.Next == "" {
			break
		}
		query.Set("cursor", page.Next)
	}
	if len(list) == 0 { // which is also the answer for an app that does not exist
		_, err := call(ctx, http.MethodGet, base.at("v1", "apps", segment(c.App)), "")
		if said, ok := errors.AsType[*refusal](err); ok && said.status == http.StatusNotFound {
			return nil, err
		}
	}
	return list, nil
}

// pages reads a list of the REST API to its end. The next page is under way while one is decoded.
func pages[T any](ctx context.Context, base remote, key string, query url.Values, path ...string) ([]T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		head http.Header
		body []byte
		err  error
	}
	ask := func(query url.Values) <-chan answer {
		answered := make(chan answer, 1)
		go func() {
			head, body, err := restPage(ctx, base, key, http.MethodGet, nil, query, path...)
			answered <- answer{head, body, err}
		}()
		return answered
	}
	list := []T{}
	for next := ask(query); next != nil; {
		a := <-next
		if a.err != nil {
			return nil, a.err
		}
		next = nil
		if query := client.NextPage(a.head); query != nil {
			next = ask(query)
		}
		var page []T
		if err := json.Unmarshal(a.body, &page); err != nil {
			cancel()
			if next != nil {
				<-next
			}
			return nil, foreign(base.Redacted(), "client", err)
		}
		list = append(list, page...)
	}
	return list, nil
}

type channelsGetCmd struct {
	clientFlags
	watchFlags
	Channel string `arg:"" help:"Channel name."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

func (channelsGetCmd) Help() string {
	return `The key needs channel-metadata on the channel. An unused channel is shown as closed.

Examples:
  innkeeper channels get chat:hello
  innkeeper channels get chat:hello --watch`
}

// Run shows a channel.
func (c channelsGetCmd) Run(w world) error {
	base, key, err := c.open(w)
	if err != nil {
		return err
	}
	return c.run(w, func(ctx context.Context, out io.Writer) error {
		body, err := rest(ctx, base, key, http.MethodGet, nil, "channels", c.Channel)
		if err != nil {
			return err
		}
		var ch channelDetails
		if err := json.Unmarshal(body, &ch); err != nil {
			return foreign(base.Redacted(), "client", err)
		}
		m := ch.Status.Occupancy.Metrics
		if c.JSON {
			return writeJSON(out, shownChannel{c.Channel, ch.Status.IsActive, m})
		}
		state := "open"
		if !ch.Status.IsActive {
			state = "closed"
		}
		table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
		fmt.Fprintf(table, "channel\t%s\nstate\t%s\nconnections\t%d\npublishers\t%d\nsubscribers\t%d\npresent\t%d\n",
			printable(c.Channel), state, m.Connections, m.Publishers, m.Subscribers, m.PresenceMembers)
		return table.Flush()
	})
}
