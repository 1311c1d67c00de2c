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
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"innkeeper/cmd/internal/client"
)

type channelsCmd struct {
	List channelsListCmd `cmd:"" default:"withargs" help:"List open channels, largest first."`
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
	app   string        // only from the admin API
	rates *channelRates // likewise
}

// channelRates are what is published on a channel per second.
type channelRates struct {
	Messages float64 `json:"messages"`
	Bytes    float64 `json:"bytes"`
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
	App   string        `json:"app,omitempty"`
	Rates *channelRates `json:"rates,omitempty"`
}

type channelsListCmd struct {
	appFlags
	watchFlags
	Prefix string `arg:"" optional:"" help:"List only channels with this prefix."`
	Sort   string `default:"size" enum:"size,name,messages,bytes" placeholder:"ORDER" help:"Sort by size (most connections first), name, or the messages or bytes published per second. Default: ${default}."`
	Limit  int    `default:"50" placeholder:"N" help:"Show at most N channels; 0 shows all. Default: ${default}."`
	JSON   bool   `name:"json" help:"Print JSON."`
}

func (channelsListCmd) Help() string {
	return `Lists the channels of the key's app, for which the key needs channel-metadata on all channels, or those of the app named by --app. Sorting by messages or bytes always uses the admin API, and covers all apps unless --app names one. Rates are averaged over about 10 seconds.

Examples:
  innkeeper channels list
  innkeeper channels list chat: --watch
  innkeeper channels list --app shop
  innkeeper channels list --sort messages --limit 10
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
	note := sync.OnceFunc(func() {
		if !sortsByRate(c.Sort) {
			c.noteDefaultApp(w)
		}
	})
	return c.run(w, func(ctx context.Context, out io.Writer) error {
		list, total, err := fetch(ctx)
		if err != nil {
			return err
		}
		note()
		slices.SortFunc(list, func(a, b channelDetails) int {
			return cmp.Or(cmp.Compare(b.rank(c.Sort), a.rank(c.Sort)), strings.Compare(a.Name, b.Name), strings.Compare(a.app, b.app))
		})
		if c.Limit > 0 {
			list = list[:min(len(list), c.Limit)]
		}
		if c.JSON {
			shown := make([]shownChannel, 0, len(list))
			for _, ch := range list {
				shown = append(shown, shownChannel{ch.Name, true, ch.Status.Occupancy.Metrics, ch.app, ch.rates})
			}
			return writeJSON(out, shown)
		}
		if err := drawChannels(out, list, sortsByRate(c.Sort)); err != nil {
			return err
		}
		if len(list) < total && tty(w.stdout) {
			fmt.Fprintf(out, "%d of %d channels; --limit 0 shows all\n", len(list), total)
		}
		return nil
	})
}

func sortsByRate(order string) bool { return order == "messages" || order == "bytes" }

// rank is the value by which a channel is sorted, highest first.
func (ch channelDetails) rank(order string) float64 {
	switch {
	case order == "size":
		return float64(ch.Status.Occupancy.Metrics.Connections)
	case order == "messages" && ch.rates != nil:
		return ch.rates.Messages
	case order == "bytes" && ch.rates != nil:
		return ch.rates.Bytes
	}
	return 0
}

func drawChannels(out io.Writer, list []channelDetails, withRates bool) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "CHANNEL\tCONNECTIONS\tPUBLISHERS\tSUBSCRIBERS\tPRESENT")
	if withRates {
		fmt.Fprint(table, "\tMESSAGES/S\tBYTES/S\tAPP")
	}
	fmt.Fprintln(table)
	for _, ch := range list {
		m := ch.Status.Occupancy.Metrics
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d", printable(ch.Name), m.Connections, m.Publishers, m.Subscribers, m.PresenceMembers)
		if withRates {
			fmt.Fprintf(table, "\t%.1f\t%.0f\t%s", ch.rank("messages"), ch.rank("bytes"), printable(ch.app))
		}
		fmt.Fprintln(table)
	}
	return table.Flush()
}

// channelSource returns at least the channels that are to be shown, and the number of all that match.
type channelSource func(context.Context) (list []channelDetails, total int, err error)

// source chooses between the client API and the admin API.
func (c channelsListCmd) source(w world) (channelSource, error) {
	if c.App != "" || sortsByRate(c.Sort) {
		base, err := c.openAdmin(w)
		return func(ctx context.Context) ([]channelDetails, int, error) { return c.listAsOperator(ctx, base) }, err
	}
	base, key, err := c.open(w)
	return func(ctx context.Context) ([]channelDetails, int, error) {
		list, err := pages[channelDetails](ctx, base, key, url.Values{"by": {"value"}, "prefix": {c.Prefix}, "limit": {"1000"}}, "channels")
		return list, len(list), err
	}, err
}

// maxChannelsPage is the largest limit of GET /channels.
const maxChannelsPage = 1000

func (c channelsListCmd) listAsOperator(ctx context.Context, base remote) (list []channelDetails, total int, err error) {
	at, query := base.at(), url.Values{"app": {c.App}, "prefix": {c.Prefix}, "limit": {strconv.Itoa(maxChannelsPage)}}
	// Rates change between requests, so the node ranks only what fits on one page.
	ranked := sortsByRate(c.Sort) && c.Limit > 0 && c.Limit <= maxChannelsPage
	if ranked {
		query.Set("sort", c.Sort)
		query.Set("limit", strconv.Itoa(c.Limit))
	}
	for {
		at.RawQuery = query.Encode()
		page, err := get[struct {
			Channels []struct {
				App, Channel string
				Occupancy    occupancyMetrics
				Rates        *channelRates
			}
			Next  string
			Total int
		}](ctx, at, "/channels")
		if err != nil {
			return nil, 0, err
		}
		for _, item := range page.Channels {
			if item.Rates == nil && sortsByRate(c.Sort) {
				return nil, 0, fmt.Errorf("the node at %s does not measure the rates of channels; upgrade it", base.Host)
			}
			ch := channelDetails{Name: item.Channel, app: item.App, rates: item.Rates}
			ch.Status.Occupancy.Metrics = item.Occupancy
			list = append(list, ch)
		}
		total = max(page.Total, len(list))
		if page.Next == "" || ranked {
			break
		}
		query.Set("cursor", page.Next)
	}
	if len(list) == 0 && c.App != "" { // older nodes answer the same for an app that does not exist
		_, err := call(ctx, http.MethodGet, base.at("v1", "apps", segment(c.App)), "")
		if said, ok := errors.AsType[*refusal](err); ok && said.status == http.StatusNotFound {
			return nil, 0, err
		}
	}
	return list, total, nil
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
			return writeJSON(out, shownChannel{Channel: c.Channel, Open: ch.Status.IsActive, occupancyMetrics: m})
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
