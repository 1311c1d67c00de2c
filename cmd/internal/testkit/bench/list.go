package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os/exec"
	"strings"
	"time"

	sdk "innkeeper/cmd/internal/client"
)

// list measures how long it takes to list all open channels of three nodes, in each way that there is.
func (b *bench) list(ctx context.Context) error {
	n := 500_000
	if b.Quick {
		n = 50_000
	}
	c, err := b.start(ctx, 3, tuning{vacatedDelay: 5 * time.Second, idleClose: 30 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	pubs, err := open(ctx, c.client, 12, 16<<10, func(int) string { return "" }, nil)
	if err != nil {
		return err
	}
	defer pubs.Close()
	if err := openChannels(ctx, pubs, "open", n); err != nil {
		return err
	}
	client, admin := sdk.Endpoint{Key: key}, sdk.Endpoint{}
	names := func(query string) func() (int, error) {
		return func() (listed int, err error) {
			for next, _ := url.ParseQuery("limit=1000" + query); next != nil; {
				var page []json.RawMessage
				head, err := client.Call(ctx, "GET", c.client[0], "/channels?"+next.Encode(), &page)
				if err != nil {
					return 0, err
				}
				listed, next = listed+len(page), sdk.NextPage(head)
			}
			return listed, nil
		}
	}
	for _, way := range []struct {
		name string
		list func() (int, error)
	}{
		{"GET /channels, names alone", names("&by=id")},
		{"GET /channels", names("&by=value")},
		{"GET /channels of the admin API", func() (listed int, err error) {
			for next := "-"; next != ""; {
				var page struct {
					Channels []json.RawMessage
					Next     string
				}
				if _, err := admin.Call(ctx, "GET", c.nodes[0].Admin, "/channels?limit=1000&cursor="+url.QueryEscape(strings.Trim(next, "-")), &page); err != nil {
					return 0, err
				}
				listed, next = listed+len(page.Channels), page.Next
			}
			return listed, nil
		}},
		{"the same, sorted: the first page", func() (int, error) {
			var page struct{ Total int }
			_, err := admin.Call(ctx, "GET", c.nodes[0].Admin, "/channels?limit=1000&sort=connections", &page)
			return page.Total, err
		}},
		{"innkeeper channels list --limit 0 --json", func() (int, error) {
			out, err := exec.CommandContext(ctx, b.Bin, "channels", "list", "--url", "http://"+c.client[0], "--key", key, "--limit", "0", "--json").Output()
			return strings.Count(string(out), `"channel"`), err
		}},
	} {
		listed := 0
		used, took, err := c.during(func() (err error) { listed, err = way.list(); return err })
		if err == nil && listed != n {
			err = fmt.Errorf("%d of %d channels listed", listed, n)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", way.name, err)
		}
		b.atMost(fmt.Sprintf("%d channels of three nodes listed by %s, with %.2g s of their CPU", n, way.name, used.Seconds()), took.Seconds(), "s", 1)
	}
	return pubs.Ended()
}
