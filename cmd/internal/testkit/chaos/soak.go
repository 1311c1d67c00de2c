package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/testkit/dialects"
	"innkeeper/cmd/internal/testkit/process"
)

// soakSamples is how often the nodes are measured during a soak test.
const soakSamples = 120

// soakGauges must level off. slack is the growth that counts as noise, in addition to a fifth.
var soakGauges = []struct {
	name, metric string // without a metric, it is the size of the data directory
	slack        float64
}{
	{"heap bytes", "innkeeper_memory_used_bytes", 4 << 20},
	{"goroutines", "go_goroutines", 20},
	{"descriptors", "process_open_fds", 20},
	{"disk bytes", "", 32 << 20},
}

// soakMain runs `chaos soak` and returns the exit code.
func soakMain(bin string, args []string) int {
	flags := flag.NewFlagSet("soak", flag.ExitOnError)
	duration := flags.Duration("duration", time.Hour, "how long the churn lasts; below about 20m, the nodes are still filling their retention")
	clients := flags.Int("clients", 50, "clients of each protocol")
	keep := flags.Bool("keep", false, "keep the directory with configurations and logs")
	flags.Parse(args)
	if *duration < 10*time.Second || *clients < 2 || flags.NArg() > 0 {
		fmt.Fprintln(os.Stderr, "chaos: -duration must be at least 10s, -clients at least 2, and nothing may follow")
		return 2
	}
	return judged("soak", "leaks or violations", "leaks or violations", *keep, func(ctx context.Context, dir string) ([]string, error) {
		return soak(ctx, bin, dir, *duration, *clients)
	})
}

func soak(ctx context.Context, bin, dir string, duration time.Duration, clients int) ([]string, error) {
	nodes, err := process.Local(dir, 3, loopback)
	if err != nil {
		return nil, err
	}
	defer process.Kill(nodes...)
	ps, err := newProcesses(bin, nodes, "", vacateDelay, vacateDelay)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes { // by default, the event log would grow for days
		if err := n.Edit(func(text string) string {
			return strings.Replace(text, "state_events: {", "state_events: {retention: 2000, retention_max: 2000, ", 1)
		}); err != nil {
			return nil, err
		}
	}
	if err := ps.startAll(ctx); err != nil {
		return nil, err
	}
	workload, err := startDialects(ctx, ps.procs, "", dialects.Config{Seed: 1, Clients: clients, Channels: clients / 2, Every: 200 * time.Millisecond})
	if err != nil {
		return nil, err
	}
	defer workload.Stop()
	churn, stop := context.WithCancel(ctx)
	var churning sync.WaitGroup
	churning.Go(func() { churnChannels(churn, ps.procs) })
	series, err := sampleGauges(ctx, ps.procs, duration)
	stop()
	if churning.Wait(); err != nil {
		return nil, err
	}
	summary, found := finishDialects(ctx, workload)
	fmt.Println("     ", summary)
	for i, g := range soakGauges {
		middle, end := slices.Max(series[i][soakSamples/4:soakSamples*5/8]), slices.Max(series[i][soakSamples*5/8:])
		line := fmt.Sprintf("%s: at most %.0f in the middle of the run, and %.0f at its end", g.name, middle, end)
		if fmt.Println("     ", line); end > 1.2*middle+g.slack {
			found = append(found, line)
		}
	}
	return found, nil
}

// churnChannels uses each channel name only once, so that whatever outlives a channel adds up.
func churnChannels(ctx context.Context, procs []*proc) {
	for i := 0; ctx.Err() == nil; i++ {
		p, channel := procs[i%len(procs)], fmt.Sprint("once-", i)
		if conn, err := attachOn(ctx, p, channel); err == nil {
			postText(ctx, p, demoKey, channel, "x") // the other workload checks what is delivered
			conn.Close()
		}
		pass(ctx, 50*time.Millisecond)
	}
}

// sampleGauges returns a series for each of soakGauges, with the highest value among the nodes at each time.
func sampleGauges(ctx context.Context, procs []*proc, duration time.Duration) ([][]float64, error) {
	series := make([][]float64, len(soakGauges))
	for sample := range soakSamples {
		if pass(ctx, duration/soakSamples); ctx.Err() != nil {
			return nil, ctx.Err()
		}
		highest := make([]float64, len(soakGauges))
		for _, p := range procs {
			values, err := readGauges(p)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", p.Name, err)
			}
			for i, v := range values {
				highest[i] = max(highest[i], v)
			}
		}
		for i, v := range highest {
			series[i] = append(series[i], v)
		}
		if (sample+1)%(soakSamples/10) == 0 {
			fmt.Printf("      %3d%%: heap, goroutines, descriptors and disk are %.0f\n", (sample+1)*100/soakSamples, highest)
		}
	}
	return series, nil
}

func readGauges(p *proc) (values []float64, err error) {
	res, err := ask.Get("http://" + p.Admin + "/metrics")
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		return nil, err
	}
	for _, g := range soakGauges {
		if g.metric == "" {
			values = append(values, directorySize(filepath.Join(p.Dir, "data")))
			continue
		}
		match := regexp.MustCompile(`(?m)^` + g.metric + ` (\S+)$`).FindSubmatch(text)
		if match == nil {
			return nil, fmt.Errorf("there is no metric %s", g.metric)
		}
		v, err := strconv.ParseFloat(string(match[1]), 64)
		if err != nil {
			return nil, err
		}
		values = append(values, v)
	}
	return values, nil
}

// directorySize skips files that are removed meanwhile.
func directorySize(dir string) (size float64) {
	filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil {
			size += float64(info.Size())
		}
		return nil
	})
	return size
}
