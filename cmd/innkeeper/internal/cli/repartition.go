package cli

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/admin"
)

// repartitionPoll is how often progress is asked for; nodes hear of each other once a second.
const repartitionPoll = 250 * time.Millisecond

type clusterRepartitionCmd struct {
	adminFlags
	Partitions int           `arg:"" help:"New number of partitions, a power of two from 8 to 4096."`
	Wait       time.Duration `default:"2m" placeholder:"TIME" help:"How long to wait for all partitions to open. 0s returns immediately. Default: ${default}."`
}

func (clusterRepartitionCmd) Help() string {
	return `Clients stay attached, and no events are lost. Publishes pause while their partition changes, usually for less than a second. More partitions spread the load more evenly, but 128 is suitable for up to 15 nodes. Only one change can run at a time. Afterward, cluster.partitions in the configuration is ignored.`
}

// Run changes the number and follows how the partitions open.
func (c clusterRepartitionCmd) Run(env terminal.Env) error {
	if c.Wait < 0 {
		return terminal.UsageError(fmt.Errorf("--wait: %v is negative; 0s does not wait", c.Wait))
	}
	began, out := time.Now(), env.Stdout
	if c.JSON {
		env.Stdout = io.Discard // how far it is
	}
	p, err := post[admin.Partitioning](env, c.OperatorFlags, url.Values{"partitions": {strconv.Itoa(c.Partitions)}}, "cluster", "repartition")
	if err != nil {
		return err
	}
	fmt.Fprintf(env.Stdout, "%d partitions instead of %d\n", c.Partitions, p.Before)
	if c.Wait > 0 {
		err = c.follow(env, began)
	}
	if err == nil && c.JSON {
		err = terminal.WriteJSON(out, map[string]int{"partitions": c.Partitions, "before": p.Before})
	}
	return err
}

// follow prints how many partitions are open, until all are.
func (c clusterRepartitionCmd) follow(env terminal.Env, began time.Time) error {
	base, err := c.Open(env)
	if err != nil {
		return err
	}
	ctx, cancel := env.UntilSignal()
	defer cancel()
	ctx, stop := context.WithTimeout(ctx, c.Wait)
	defer stop()
	tick := time.NewTicker(repartitionPoll)
	defer tick.Stop()
	open := -1
	var last error
	for {
		var p admin.Partitioning
		if p, last = apiclient.Get[admin.Partitioning](ctx, base, "/cluster/repartition"); last == nil && p.Partitions == c.Partitions {
			if p.Open != open {
				open = p.Open
				fmt.Fprintf(env.Stdout, "%d of %d open after %v\n", open, p.Partitions, time.Since(began).Round(100*time.Millisecond))
			}
			if open == p.Partitions {
				return nil
			}
		}
		if !sleep.Until(ctx, tick.C) {
			return terminal.WithExitCode(terminal.ExitRefused, c.unfinished(open, last))
		}
	}
}

// unfinished says how far it was when waiting ended.
func (c clusterRepartitionCmd) unfinished(open int, last error) error {
	if open < 0 {
		return fmt.Errorf("the partition count changed, but %s did not report the progress: %w", c.Admin, last)
	}
	return fmt.Errorf("the partition count changed, but only %d of %d partitions are open; run innkeeper cluster members to find unavailable nodes", open, c.Partitions)
}
