package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"innkeeper/cluster/ring"
	"innkeeper/cmd/internal/load"
	"innkeeper/cmd/internal/testkit/process"
)

const (
	followerAttaches = 100 // before the fault and after it; they end before the follower is declared dead
	followerPace     = 10 * time.Millisecond
)

// followers measures first attaches while the follower that completes the quorum has a fault. The client and the channels are on the
// leader, so that only the commit depends on that follower.
type followers struct {
	Bin      string   `default:"bin/innkeeper" type:"existingfile" help:"The innkeeper program to measure."`
	Baseline []string `type:"existingfile" help:"Other innkeeper programs to measure in the same run."`
	Dir      string   `type:"path" help:"Where servers keep their data. Default: the system's temporary directory."`
	Faults   []string `default:"kill,pause,slow" enum:"kill,pause,slow" help:"What happens to the follower. A slow one runs for 5 of every 50 ms."`
	Rounds   int      `default:"3" help:"How often each program is started for each fault. The table has the attaches of all rounds."`
}

// Run prints one row for each fault and program.
func (f *followers) Run() error {
	if f.Rounds < 1 {
		return fmt.Errorf("--rounds %d must be 1 or more", f.Rounds)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	programs := append([]string{f.Bin}, f.Baseline...)
	fmt.Print(tableLine([]string{"Fault", "Program", "p99 before (ms)", "p50 (ms)", "p99 (ms)", "Slowest (ms)"}), tableLine(slices.Repeat([]string{"---"}, 6)))
	for _, fault := range f.Faults {
		before, after := make([]load.Latencies, len(programs)), make([]load.Latencies, len(programs))
		for range f.Rounds {
			for i, bin := range programs {
				if err := f.measure(ctx, bin, fault, &before[i], &after[i]); err != nil {
					return fmt.Errorf("%s, %s: %w", bin, fault, err)
				}
			}
		}
		for i, bin := range programs {
			cells := []string{fault, filepath.Join(filepath.Base(filepath.Dir(bin)), filepath.Base(bin))}
			for _, d := range []time.Duration{before[i].Quantile(0.99), after[i].Quantile(0.5), after[i].Quantile(0.99), after[i].Max()} {
				cells = append(cells, fmt.Sprintf("%.1f", micros(d)/1000))
			}
			fmt.Print(tableLine(cells))
		}
	}
	return nil
}

func (f *followers) measure(ctx context.Context, bin, fault string, before, after *load.Latencies) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	c, err := startCluster(ctx, bin, f.Dir, eventNodes, tuning{vacatedDelay: eventDelay, idleClose: time.Minute, retention: 2 * time.Minute})
	if err != nil {
		return err
	}
	defer c.stop()
	defer process.Kill(c.nodes...) // a graceful stop would wait for the faulty node
	leader, channels, err := c.channelsOfLeader(ctx, 2*followerAttaches)
	if err != nil {
		return err
	}
	client, err := connect(ctx, c.client[leader], 4<<10, nil)
	if err != nil {
		return err
	}
	defer client.Close()
	quick, err := mostActive(slices.Delete(slices.Clone(c.nodes), leader, leader+1), func() error {
		return attachEach(ctx, client, channels[:followerAttaches], before)
	})
	if err != nil {
		return err
	}
	var slowing sync.WaitGroup
	defer slowing.Wait()
	defer cancel()
	switch fault {
	case "kill":
		err = quick.Signal(syscall.SIGKILL)
	case "pause":
		err = quick.Signal(syscall.SIGSTOP)
	case "slow":
		slowing.Go(func() { slowDown(ctx, quick) })
	}
	if err != nil {
		return err
	}
	return attachEach(ctx, client, channels[followerAttaches:], after)
}

// channelsOfLeader returns the index of the leader, and the names of channels that it owns.
func (c *cluster) channelsOfLeader(ctx context.Context, count int) (leader int, names []string, err error) {
	if _, err := c.awaitBalance(ctx); err != nil {
		return 0, nil, err
	}
	status, err := c.status(ctx, 0)
	if err != nil {
		return 0, nil, err
	}
	for i := 0; len(names) < count && ctx.Err() == nil; i++ {
		name := eventPrefix + strconv.Itoa(i)
		if status.Partitions[ring.Partition(ring.Hash("demo", name), len(status.Partitions))].Owner == status.Leader {
			names = append(names, name)
		}
	}
	leader, err = c.leads(ctx)
	return leader, names, err
}

// mostActive returns the node that writes most to its disk during work.
func mostActive(nodes []*process.Node, work func() error) (most *process.Node, err error) {
	written := make([]int64, len(nodes))
	add := func(sign int64) error {
		for i, n := range nodes {
			total, err := (&broker{servers: []*process.Process{n.Process()}}).written()
			if err != nil {
				return err
			}
			written[i] += sign * total
		}
		return nil
	}
	if err := add(-1); err != nil {
		return nil, err
	}
	if err := work(); err != nil {
		return nil, err
	}
	err = add(1)
	return nodes[slices.Index(written, slices.Max(written))], err
}

func attachEach(ctx context.Context, client *load.Client, channels []string, took *load.Latencies) error {
	for _, name := range channels {
		began := time.Now()
		if err := client.Attach(ctx, name); err != nil {
			return err
		}
		took.Add(time.Since(began))
		if err := sleep(ctx, followerPace-time.Since(began)); err != nil {
			return err
		}
	}
	return nil
}

// slowDown lets a node run for 10% of the time, until ctx ends or the node exits.
func slowDown(ctx context.Context, n *process.Node) {
	for n.Signal(syscall.SIGSTOP) == nil && sleep(ctx, 45*time.Millisecond) == nil {
		if n.Signal(syscall.SIGCONT) != nil || sleep(ctx, 5*time.Millisecond) != nil {
			return
		}
	}
}
