package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"
)

type commands struct {
	Run     bench    `cmd:"" default:"withargs" help:"Measure and print a table (the default)."`
	Versus  versus   `cmd:"" help:"Compare Innkeeper with Centrifugo and Bun; scripts/bench --peer installs what it needs."`
	Storm   storm    `cmd:"" help:"Kill one of three nodes with TLS clients, beside Centrifugo; scripts/bench --storm installs what it needs."`
	Compare compare  `cmd:"" help:"Compare the CPU cost and memory of two builds of Innkeeper, in turns."`
	Appends appends  `cmd:"" help:"Compare the cost of streamed answers in two builds of Innkeeper, in turns."`
	Storing storing  `cmd:"" help:"Compare what stored channels write, and what their pages of history cost, in two builds of Innkeeper."`
	Backlog backlog  `cmd:"" help:"Compare the cost of messages with and without a message rule in two builds of Innkeeper."`
	Events  events   `cmd:"" help:"Compare durable events with the commits of etcd; scripts/bench events installs it."`
	Floor   floorCmd `cmd:"" help:"Run the bare server that figures are compared with."`
	Bare    bareCmd  `cmd:"" help:"Run a node of the bare cluster that figures are compared with."`

	Everyday everyday `cmd:"" help:"Compare idle nodes, the start and publishes in a cluster with Centrifugo and etcd; scripts/bench everyday installs them."`
	Wide     wide     `cmd:"" help:"Measure every feature on a small and a large input, and print the worst ratios first; scripts/bench wide installs Centrifugo."`

	Followers followers `cmd:"" help:"Measure first attaches while the follower that completes the quorum is killed, paused or slowed."`

	Empty      emptyCmd   `cmd:"" hidden:""`
	StormCrowd stormCrowd `cmd:"" hidden:""`
}

// bench is one run of scenarios.
type bench struct {
	Scenarios []string      `arg:"" optional:"" help:"What to measure: fanout, spread, conflation, tls, wss, cycles, cycles3, members, workers, wake, moves, log, connections, dialects, crowd, channels, list, memory, growth, gateways, persist, meter, usage, tenants, failover, stored, targets, blackout. Default: all but stored, which takes 5 GB of disk, targets, which needs servers, and usage, tenants and failover, which take several minutes each."`
	Quick     bool          `help:"Smaller and shorter: to see that it works, not to compare."`
	Bin       string        `default:"bin/innkeeper" help:"The innkeeper program." type:"path"`
	Dir       string        `help:"Where servers keep their data while they are measured. Default: the system's temporary directory." type:"path"`
	Window    int           `default:"64" help:"Messages that the publisher of the fan-out may be ahead of the slowest subscriber."`
	Customers int           `default:"10000" help:"How many customers tenants signs up, and usage exports."`
	KillOnly  bool          `help:"In tenants, measure only what happens when the leader is killed."`
	Baseline  string        `type:"existingfile" help:"In targets, alternate with this innkeeper program, and report the ratios."`
	Turns     int           `default:"12" help:"Turns of each program with --baseline."`
	Profiles  string        `help:"Write CPU profiles of the nodes to this directory, in cycles, cycles3, tenants and failover." type:"existingdir"`
	Timeout   time.Duration `default:"45m" help:"Give up after this long."`

	rows []row
	out  io.Writer // progress
}

type scenario struct {
	name string
	run  func(context.Context) error
}

func (b *bench) all() []scenario {
	return []scenario{
		{"fanout", b.fanout},
		{"spread", b.spread},
		{"conflation", b.conflation},
		{"tls", b.tls},
		{"wss", b.wss},
		{"cycles", func(ctx context.Context) error { return b.cycles(ctx, 1, 100) }},
		{"cycles3", func(ctx context.Context) error { return b.cycles(ctx, 3, 250) }},
		{"members", b.members},
		{"workers", b.workers},
		{"wake", b.wake},
		{"moves", b.moves},
		{"log", b.log},
		{"connections", b.connections},
		{"dialects", b.dialects},
		{"crowd", b.crowd},
		{"channels", b.channels},
		{"list", b.list},
		{"memory", b.memory},
		{"growth", b.growth},
		{"gateways", b.gateways},
		{"persist", b.persist},
		{"meter", b.meter},
		{"usage", b.usage},
		{"tenants", b.tenants},
		{"failover", b.failover},
		{"blackout", b.blackout},
		{"stored", b.stored},
		{"targets", b.targets},
	}
}

// Run measures the chosen scenarios. One that fails is reported and does not keep the others from running.
func (b *bench) Run() error {
	b.out = os.Stderr
	ctx, cancel := context.WithTimeout(context.Background(), b.Timeout)
	defer cancel()
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	all := b.all()
	var names []string
	for _, s := range all {
		names = append(names, s.name)
	}
	for _, name := range b.Scenarios {
		if !slices.Contains(names, name) {
			return fmt.Errorf("unknown scenario %q; there are %s", name, strings.Join(names, ", "))
		}
	}
	if b.Window < 1 {
		return fmt.Errorf("--window: %d is out of range; it must be 1 or more", b.Window)
	}
	if _, err := os.Stat(b.Bin); err != nil {
		return fmt.Errorf("%w; build it with %q", err, "go build -o bin/ ./cmd/...")
	}
	var failed []string
	for _, s := range all {
		if len(b.Scenarios) > 0 && !slices.Contains(b.Scenarios, s.name) || len(b.Scenarios) == 0 && slices.Contains([]string{"stored", "targets", "usage", "tenants", "failover"}, s.name) {
			continue
		}
		b.progress("— %s", s.name)
		if err := s.run(ctx); err != nil {
			if ctx.Err() != nil {
				err = fmt.Errorf("%w (%w)", err, context.Cause(ctx))
			}
			b.progress("%s failed: %v", s.name, err)
			failed = append(failed, s.name)
			b.rows = append(b.rows, row{s.name, "failed, see above", "", "**no**"})
		}
	}
	b.table(os.Stdout)
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// start starts a cluster of n processes.
func (b *bench) start(ctx context.Context, n int, t tuning) (*cluster, error) {
	return startCluster(ctx, b.Bin, b.Dir, n, t)
}

func (b *bench) progress(format string, args ...any) {
	fmt.Fprintf(b.out, format+"\n", args...)
}

func main() {
	var cli commands
	ctx := kong.Parse(&cli, kong.Name("bench"), kong.Description("Measures what Innkeeper costs, with servers and load in separate processes."))
	ctx.FatalIfErrorf(ctx.Run())
}
