package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"text/tabwriter"

	"innkeeper/transport/meter"
	"innkeeper/transport/redact"
)

type statsCmd struct {
	appFlags
	Unit  string `default:"minute" enum:"minute,hour,day,month" placeholder:"UNIT" help:"Length of an interval: minute, hour, day or month. Default: ${default}."`
	Start string `placeholder:"TIME" help:"First interval, in UTC as 2026-01-31:15:04 or a prefix of that, or in Unix milliseconds."`
	End   string `placeholder:"TIME" help:"Last interval. Default: now."`
	Limit int    `default:"20" placeholder:"N" help:"Show the latest N intervals. Default: ${default}."`
	JSON  bool   `name:"json" help:"Show each interval as a line of JSON."`
}

func (statsCmd) Help() string {
	return `Shows the app of the key, which needs stats on all channels, or the app named by --app. The newest interval is shown first, and * marks one that is still in progress. Intervals without activity are omitted. Peaks are simultaneous counts across the cluster.

Examples:
  innkeeper stats --key demo.root:secret
  innkeeper stats --key-file key.txt --url http://n2:8080 --unit month
  innkeeper stats --app shop`
}

// Run shows the figures of an app.
func (c statsCmd) Run(w world) error {
	query := url.Values{"unit": {c.Unit}, "limit": {strconv.Itoa(c.Limit)}}
	for name, value := range map[string]string{"start": c.Start, "end": c.End} {
		if value != "" {
			query.Set(name, value)
		}
	}
	body, key, err := c.fetch(w, query)
	if err != nil {
		return err
	}
	c.noteDefaultApp(w)
	var list []meter.Flat
	if err := json.Unmarshal(body, &list); err != nil {
		if c.App != "" {
			return foreign(redact.URL(c.Admin), "admin", err)
		}
		return foreign(redact.URL(c.URL), "client", err)
	}
	if c.JSON {
		enc := json.NewEncoder(w.stdout)
		for i := range list {
			if err := enc.Encode(&list[i]); err != nil {
				return err
			}
		}
		return nil
	}
	if len(list) == 0 {
		fmt.Fprintf(w.stderr, "innkeeper: nothing was open or done in %s in that time\n", c.shownApp(key))
		return nil
	}
	return showStats(w, list)
}

// fetch returns the statistics as JSON, and the key that it used, if any.
func (c statsCmd) fetch(w world, query url.Values) (body []byte, key string, err error) {
	ctx, cancel := w.untilSignal()
	defer cancel()
	if c.App != "" {
		base, err := c.openAdmin(w)
		if err != nil {
			return nil, "", err
		}
		at := base.at("v1", "apps", segment(c.App), "stats")
		at.RawQuery = query.Encode()
		body, err = call(ctx, http.MethodGet, at, "")
		return body, "", err
	}
	base, key, err := c.open(w)
	if err != nil {
		return nil, "", err
	}
	ctx, cancelTimeout := context.WithTimeout(ctx, apiTimeout)
	defer cancelTimeout()
	u := base.JoinPath("/stats")
	query.Set("v", "6")
	u.RawQuery = query.Encode()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, "", err
	}
	authorize(r, key)
	body, err = answerOf(base.http.Do(r))
	return body, key, c.orMissing(err)
}

// statsColumns are what the table shows.
var statsColumns = []struct{ head, entry string }{
	{"CHANNELS PEAK", "channels.peak"}, {"MEAN", "channels.mean"}, {"MIN", "channels.min"}, {"OPENED", "channels.opened"}, {"REFUSED", "channels.refused"},
	{"CONNECTIONS PEAK", "connections.all.peak"}, {"MEAN", "connections.all.mean"}, {"MIN", "connections.all.min"}, {"REFUSED", "connections.all.refused"},
	{"MESSAGES IN", "messages.inbound.all.all.count"}, {"OUT", "messages.outbound.all.all.count"}, {"REFUSED", "messages.all.all.refused"},
}

func showStats(w world, list []meter.Flat) error {
	out := tabwriter.NewWriter(w.stdout, 0, 0, 2, ' ', 0)
	fmt.Fprint(out, "INTERVAL (UTC)")
	for _, c := range statsColumns {
		fmt.Fprint(out, "\t", c.head)
	}
	fmt.Fprintln(out)
	for i := range list {
		mark := ""
		if list[i].InProgress != "" {
			mark = "*"
		}
		fmt.Fprint(out, list[i].IntervalID, mark)
		for _, c := range statsColumns {
			fmt.Fprint(out, "\t", strconv.FormatFloat(list[i].Entries[c.entry], 'f', places(c.entry), 64))
		}
		fmt.Fprintln(out)
	}
	return out.Flush()
}

// places is how many decimals of an entry are shown.
func places(entry string) int {
	if strings.HasSuffix(entry, ".mean") {
		return 1
	}
	return 0
}
