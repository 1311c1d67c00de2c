package main

import (
	"context"
	"crypto/sha256"
	"encoding/csv"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"innkeeper/cmd/internal/testkit/aged"
	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/transport/billing/meter"
)

// age restarts the cluster with past usage.
func (c *cluster) age(ctx context.Context, o aged.Options) (*aged.History, error) {
	if err := sleep(ctx, 5*time.Second); err != nil { // a new cluster adopts its feature level
		return nil, err
	}
	var dirs []string
	for _, n := range c.nodes {
		dirs = append(dirs, filepath.Join(n.Dir, "data"))
	}
	process.Kill(c.nodes...)
	o.NoBackfill, o.Frames = true, true
	history, err := aged.InstallInDirs(o, dirs...)
	for _, n := range c.nodes {
		if err == nil {
			err = n.Start(c.bin)
		}
	}
	if err != nil {
		return nil, err
	}
	return history, c.awaitReady(ctx)
}

// usage measures reads of past usage on one node. It also works with the program of release 0.6.
func (b *bench) usage(ctx context.Context) error {
	neighbors, customers := 100, b.Customers
	if b.Quick {
		neighbors, customers = 5, 100
	}
	for _, every := range []time.Duration{7 * 24 * time.Hour, time.Hour} {
		if err := b.quietStats(ctx, neighbors, every); err != nil {
			return err
		}
	}
	return b.localExport(ctx, customers)
}

// quietStats reads the statistics of an app that is active for one minute at a regular interval.
func (b *bench) quietStats(ctx context.Context, neighbors int, every time.Duration) error {
	c, err := b.start(ctx, 1, tuning{idleClose: time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	_, err = c.age(ctx, aged.Options{Customers: append(aged.Busy("app%d", neighbors), aged.Customer{App: "demo", Account: "default", Every: every})})
	if err != nil {
		return err
	}
	const rounds, requests = 3, 5
	costs := make([]time.Duration, rounds)
	for i := range costs {
		costs[i], _, err = c.during(func() (err error) {
			for n := 0; n < requests && err == nil; n++ {
				_, err = callNode(ctx, "GET", c.client[0]+"/stats?key="+key, "")
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	slices.Sort(costs)
	b.atMost(fmt.Sprintf("CPU for GET /stats of an app active every %.0f h beside %d busy ones", every.Hours(), neighbors), millis(costs[rounds/2])/requests, "ms", 30)
	return nil
}

// localExport exports 30 days and 23 hours, which is about what a month in Berlin consists of.
func (b *bench) localExport(ctx context.Context, customers int) error {
	c, err := b.start(ctx, 1, tuning{idleClose: time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	const day = 24 * time.Hour
	midnight := time.Now().UTC().Truncate(day)
	history, err := c.age(ctx, aged.Options{Customers: aged.Busy("app%d", customers), Until: midnight, Age: 32 * day, Minutes: time.Hour, Hours: day})
	if err != nil {
		return err
	}
	for u, days := range []float64{meter.Minute: 1.0 / 24, meter.Hour: 1, meter.Day: 32} {
		perDay := float64(history.UnitBytes[u]) / days / float64(customers)
		b.note(fmt.Sprintf("files of a busy customer, per day of meter.%ss", meter.Unit(u)), fmt.Sprintf("%.2f kB", perDay/1e3), "–")
	}
	if err := sleep(ctx, time.Duration(customers)*4*time.Millisecond); err != nil { // the leader records that these customers no longer exist
		return err
	}
	url := fmt.Sprintf("http://%s/v1/usage?format=csv&start=%d&end=%d", c.nodes[0].Admin, midnight.Add(-31*day).UnixMilli(), midnight.Add(-time.Hour).UnixMilli())
	var rows [][]string
	used, _, err := c.during(func() (err error) {
		rows, err = downloadCSV(ctx, url)
		return err
	})
	if err != nil {
		return err
	}
	if len(rows) <= 2*customers {
		return fmt.Errorf("the export of %d customers has %d rows", customers, len(rows))
	}
	digest := sha256.New()
	for _, row := range rows {
		fmt.Fprintln(digest, strings.Join(row[:20], ",")) // the columns that all releases have
	}
	b.note(fmt.Sprintf("CPU to export a month in local time for %d customers; digest", customers), fmt.Sprintf("%.1f s; %.4x", used.Seconds(), digest.Sum(nil)), "–")
	return nil
}

func downloadCSV(ctx context.Context, url string) ([][]string, error) {
	req, err := http.NewRequestWithContext(ctx, "GET", url, nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", url, res.Status)
	}
	return csv.NewReader(res.Body).ReadAll()
}
