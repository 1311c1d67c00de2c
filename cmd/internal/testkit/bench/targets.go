package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	sdk "innkeeper/cmd/internal/client"
	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/backends"
	"innkeeper/cmd/node/config"
)

// targetRate is the goal for each target, in state events per second.
const targetRate = 20_000

// targets measures how fast a rule with default settings delivers a backlog of state events. The events are created first, so
// that the clients do not compete with delivery for CPU. A rule that is added to the file starts with the oldest of them.
func (b *bench) targets(ctx context.Context) error {
	cycles := 100_000
	if b.Quick {
		cycles = 2_000
	}
	bins, turns := []string{b.Bin}, 1
	if b.Baseline != "" {
		bins, turns = append(bins, b.Baseline), max(b.Turns, 2)
	}
	var clusters []*cluster
	var events uint64
	for _, bin := range bins {
		c, err := startCluster(ctx, bin, b.Dir, 1, tuning{vacatedDelay: 50 * time.Millisecond, idleClose: time.Second})
		if err != nil {
			return err
		}
		defer c.stop()
		events, err = createBacklog(ctx, c, cycles)
		if err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	for _, t := range []struct{ backend, label string }{
		{"kafka", "Kafka (kfake)"}, {"jetstream", "NATS JetStream"}, {"postgres", "PostgreSQL with the occupied table"},
	} {
		rates, err := deliveryRates(ctx, clusters, t.backend, events, turns)
		if err != nil {
			return fmt.Errorf("%s: %w", t.backend, err)
		}
		b.atLeast(fmt.Sprintf("state events delivered to %s over TLS, backlog of %d", t.label, events), mean(rates[0]), "/s", targetRate)
		if b.Baseline != "" {
			ratio, margin := pairedRatio(rates[1], rates[0])
			b.rows = append(b.rows, row{"its ratio to the baseline, with the 95% interval", fmt.Sprintf("%.3f ± %.3f", ratio, margin), "", ""})
		}
	}
	return nil
}

// deliveryRates alternates between the clusters, and returns the events per second of each cluster's turns.
func deliveryRates(ctx context.Context, clusters []*cluster, backend string, events uint64, turns int) ([][]float64, error) {
	rates := make([][]float64, len(clusters))
	for turn := range turns {
		for n := range clusters {
			i := (turn + n) % len(clusters)
			took, err := deliverBacklog(ctx, clusters[i], backend, fmt.Sprint(backend, "-", turn), events)
			if err != nil {
				return nil, err
			}
			rates[i] = append(rates[i], float64(events)/took.Seconds())
		}
	}
	return rates, nil
}

// createBacklog occupies and vacates channels, and returns the number of events.
func createBacklog(ctx context.Context, c *cluster, cycles int) (uint64, error) {
	conns, err := open(ctx, c.client, 64, 4<<10, func(int) string { return "" }, nil)
	if err != nil {
		return 0, err
	}
	defer conns.Close()
	var next atomic.Int64
	err = each(ctx, conns, func(ctx context.Context, client *load.Client) error {
		for i := next.Add(1); i <= int64(cycles); i = next.Add(1) {
			if err := cycle(ctx, client, fmt.Sprint("bench:target-", i)); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		err = c.awaitEvents(ctx, 2*uint64(cycles))
	}
	if err == nil {
		err = sleep(ctx, 1500*time.Millisecond) // the channels close
	}
	return 2 * uint64(cycles), err
}

// applyEveryEvent keeps the position of the snapshot at 0. Otherwise the rule's first snapshot would cover the whole backlog, and no
// event would change the occupied table.
const applyEveryEvent = `CREATE TABLE bench.occupied_position (app text, rule text, seq bigint, PRIMARY KEY (app, rule));
	CREATE FUNCTION bench.rewind() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.seq = 0; RETURN NEW; END';
	CREATE TRIGGER rewind BEFORE INSERT OR UPDATE ON bench.occupied_position FOR EACH ROW EXECUTE FUNCTION bench.rewind();
	INSERT INTO bench.occupied_position VALUES ('demo', '%s', 0)`

// deliverBacklog adds a rule and returns the time until its cursor has passed all events. It then counts what has arrived.
func deliverBacklog(ctx context.Context, c *cluster, backend, id string, events uint64) (time.Duration, error) {
	server, err := backends.Start(ctx, backend)
	if err != nil {
		return 0, err
	}
	defer server.Close()
	d, err := server.Create(ctx, "bench")
	if err != nil {
		return 0, err
	}
	if db, ok := server.(*backends.Postgres); ok {
		d.Target.Postgres.OccupiedTable = "bench.occupied"
		if _, err := db.Query(ctx, fmt.Sprintf(applyEveryEvent, id)); err != nil {
			return 0, err
		}
	}
	rule, err := json.Marshal(config.Record(config.Rule{ID: id, Source: "channel.state", Target: d.Target}))
	if err != nil {
		return 0, err
	}
	const app = "{id: demo, "
	node, withRule := c.nodes[0], app+"rules: ["+string(rule)+"], "
	if err := node.Edit(func(text string) string { return strings.Replace(text, app, withRule, 1) }); err != nil {
		return 0, err
	}
	defer node.Edit(func(text string) string { return strings.Replace(text, withRule, app, 1) })
	start := time.Now()
	if err := node.Signal(syscall.SIGHUP); err != nil {
		return 0, err
	}
	if err := awaitCursor(ctx, node.Admin, id, events); err != nil {
		return 0, err
	}
	took := time.Since(start)
	bodies, err := d.Read(ctx)
	if err == nil && uint64(len(bodies)) != events {
		err = fmt.Errorf("%d of %d events arrived", len(bodies), events)
	}
	return took, err
}

func awaitCursor(ctx context.Context, admin, rule string, seq uint64) error {
	for lastError := ""; ; {
		var status struct {
			Rules []struct {
				Rule      string
				Cursor    uint64
				LastError string `json:"last_error"`
			}
		}
		if _, err := (sdk.Endpoint{}).Call(ctx, "GET", admin, "/rules", &status); err != nil {
			return err
		}
		for _, s := range status.Rules {
			if s.Rule == rule {
				if lastError = s.LastError; s.Cursor >= seq {
					return nil
				}
			}
		}
		if err := sleep(ctx, 20*time.Millisecond); err != nil {
			return fmt.Errorf("%w; the rule's last error is %q", err, lastError)
		}
	}
}
