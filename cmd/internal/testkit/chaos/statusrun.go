package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/damage"
)

// statusFault returns the fault with which `chaos status` tests a kind.
func statusFault(k kind) fault {
	f := fault{kind: k, share: 0.3}
	switch k {
	case clockOffset, clockStep:
		f.offset = 90 * time.Second
	case bitFlip, truncation:
		f.file = damage.Kinds[0]
	case restoreOne, restoreAll:
		f.lasts = 3 * time.Second
	case burst, burstKill, readStorm:
		f.lasts = 12 * time.Second
	}
	return f
}

// statusMain runs `chaos status` and returns the exit code.
func statusMain(bin string, args []string) int {
	flags := flag.NewFlagSet("status", flag.ExitOnError)
	only := flags.String("only", "", "inject only the faults whose names match this `regexp`")
	loop := flags.Bool("loopback", false, "use loopback addresses even where network namespaces are possible")
	flags.Parse(args)
	selected, err := regexp.Compile(*only)
	kinds := slices.DeleteFunc(slices.Sorted(maps.Keys(symptoms)), func(k kind) bool { return err != nil || !selected.MatchString(string(k)) })
	if len(kinds) == 0 || flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "chaos: status takes flags only, and -only must match one of %q\n", slices.Sorted(maps.Keys(symptoms)))
		return 2
	}
	pl := plan{bin: bin, nodes: 3, seed: 1}
	if code, over, err := pl.place(*loop, append([]string{"status"}, args...)); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 1
	} else if over {
		return code
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	code := 0
	for _, k := range kinds {
		needsNetwork := k.isOverload() || slices.ContainsFunc(traits, func(t trait) bool { return t.kind == k && t.network })
		if ctx.Err() != nil || needsNetwork && !pl.network || k.needsVolume() && volumesPossible() != nil {
			fmt.Printf("skip  %s\n", k)
			continue
		}
		own := pl
		own.dir, own.nodeFaults, own.volumes, own.overload = filepath.Join(pl.dir, strings.ReplaceAll(string(k), " ", "-")), k.isNodeFault(), k.needsVolume(), k.isOverload()
		start := time.Now()
		if said, err := checkStatusOf(ctx, own, statusFault(k)); err != nil {
			code = 1
			fmt.Printf("FAIL  %s\n      %v\n      kept: %s\n", k, err, own.dir)
		} else {
			fmt.Printf("ok    %s (%.1f s): %s\n", k, time.Since(start).Seconds(), said)
			os.RemoveAll(own.dir)
		}
	}
	if code == 0 {
		discard(pl.dir)
	}
	return code
}

// checkStatusOf injects one fault into a new cluster. The status must be healthy before it, name it, and be healthy after it.
func checkStatusOf(ctx context.Context, pl plan, f fault) (said string, err error) {
	if inject := scenarioFaults[f.kind]; inject != nil {
		return checkScenarioFault(ctx, pl, f.kind, inject)
	}
	if f.offset != 0 {
		pl.bin, err = buildSkewed(ctx, filepath.Dir(pl.dir))
	}
	if err != nil {
		return "", err
	}
	c := &campaign{plan: pl}
	err = c.stage(ctx, func(ctx context.Context) error {
		s := newStriker(c.ps, c.recv, pl.network, func(string, ...any) {})
		if f.kind.isNodeFault() || f.kind == diskFull {
			if err := s.startInjector(ctx, pl.seed); err != nil {
				return err
			}
			defer s.injector.load.Stop()
			if err := s.injector.prepare(ctx); err != nil {
				return err
			}
		}
		if err := c.ps.awaitHealthyStatus(ctx); err != nil {
			return fmt.Errorf("before the fault: %w", err)
		}
		b, ok := s.reserve(ctx, f)
		if !ok {
			return ctx.Err()
		}
		b.watch = c.ps.watchStatus(ctx, b)
		var traffic sync.WaitGroup
		defer traffic.Wait()
		traffic.Go(func() { c.exercise(ctx, b) })
		s.strike(ctx, b)
		if said, err = b.watch.result(); b.wrong != "" {
			err = errors.Join(err, errors.New(b.wrong))
		}
		if f.offset != 0 {
			err = errors.Join(err, s.injector.prepare(ctx))
		}
		return errors.Join(err, c.ps.awaitHealthyStatus(ctx))
	})
	return said, err
}

// exercise makes the traffic without which a failing webhook, a restored disk or a narrow link has no effect, until the status has named
// the fault.
func (c *campaign) exercise(ctx context.Context, b *blow) {
	through := c.ps.procs[b.peer]
	for i := 0; ; i++ {
		switch name := fmt.Sprint("status:", i); {
		case len(b.nodes) == 0 || b.kind == restoreOne:
			if h, err := hold(ctx, through.Client, name); err == nil {
				defer h.close()
			}
		case b.kind == slow:
			publishing, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			call(publishing, "POST", "http://"+through.Client+"/channels/"+name+"/messages", demoKey, map[string]any{"data": strings.Repeat("x", 60_000)})
			cancel()
		}
		select {
		case <-b.watch.done:
			return
		case <-time.After(200 * time.Millisecond):
		}
	}
}
