package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/damage"
)

// faultScenario is one test of G10 on a new cluster of three nodes under the stored workload.
type faultScenario struct {
	name    string
	volumes bool
	run     func(context.Context, *injector) error
}

// quickFaults selects the scenarios that -quick runs.
const quickFaults = "^hang-leader$"

// injecting returns a scenario that applies node faults in turn: to the leader if a fault says so, and otherwise to a follower.
func injecting(name string, faults ...fault) faultScenario {
	return faultScenario{name, faults[0].kind.needsVolume(), func(ctx context.Context, in *injector) error {
		for _, f := range faults {
			if err := in.prepare(ctx); err != nil {
				return err
			}
			leader, err := in.striker.ps.leading()
			if err != nil {
				return err
			}
			b := &blow{fault: f, nodes: []int{leader.index}}
			if !f.lead {
				b.nodes[0] = (leader.index + 1) % len(in.striker.ps.procs)
			}
			// Not all damage to a file is detectable, and a node restarts too quickly for a reliable check. See `chaos status`.
			if f.kind.needsVolume() || f.offset != 0 || f.kind == stalling {
				b.watch = in.striker.ps.watchStatus(ctx, b)
			}
			if err = in.inject(ctx, b); err == nil && b.watch != nil {
				_, err = b.watch.result()
			}
			if err != nil {
				return err
			}
		}
		if err := in.prepare(ctx); err != nil {
			return err
		}
		return in.striker.ps.awaitHealthyStatus(ctx)
	}}
}

func faultScenarios() []faultScenario {
	clock := func(k kind, offset time.Duration) fault {
		return fault{kind: k, lasts: 6 * time.Second, lead: true, nodeFaultParams: nodeFaultParams{offset: offset}}
	}
	all := []faultScenario{
		injecting("clock-ahead", clock(clockOffset, 2*time.Hour)),
		injecting("clock-behind", clock(clockOffset, -2*time.Hour)),
		injecting("clock-steps", clock(clockStep, 2*time.Hour), clock(clockStep, -2*time.Hour)),
		injecting("restore-all", fault{kind: restoreAll, lasts: 3 * time.Second}),
		injecting("restore-leader", fault{kind: restoreOne, lasts: 3 * time.Second, lead: true}),
		injecting("stall-follower", fault{kind: stalling, lasts: 6 * time.Second}),
		injecting("stall-leader", fault{kind: stalling, lasts: 6 * time.Second, lead: true}),
		injecting("kill-in-publish", fault{kind: midPublish}, fault{kind: midPublish}, fault{kind: midPublish}),
	}
	for _, disk := range []struct {
		name string
		kind kind
	}{{"slow", diskSlow}, {"hang", diskHang}, {"low-space", diskLow}, {"full", noSpace}} {
		all = append(all,
			injecting(disk.name+"-leader", fault{kind: disk.kind, lasts: 8 * time.Second, lead: true}),
			injecting(disk.name+"-follower", fault{kind: disk.kind, lasts: 8 * time.Second}))
	}
	for _, file := range damage.Kinds {
		all = append(all,
			injecting("flip-"+file.Name, fault{kind: bitFlip, nodeFaultParams: nodeFaultParams{file: file}}),
			injecting("truncate-"+file.Name, fault{kind: truncation, nodeFaultParams: nodeFaultParams{file: file}}))
	}
	return append(all,
		injecting("flip-sst-running", fault{kind: bitFlip, lasts: time.Second, nodeFaultParams: nodeFaultParams{file: damage.Kinds[0], running: true}}),
		faultScenario{name: "file-kinds", run: coversAllFiles},
		faultScenario{name: "stale-config", run: staleConfig},
		faultScenario{name: "delete-frees-space", volumes: true, run: deleteFreesSpace},
		faultScenario{name: "delete-erases", run: deleteErases},
		faultScenario{name: "surplus-copies", run: surplusCopies},
	)
}

// coversAllFiles fails if a data directory has a kind of file that the damage scenarios do not know.
func coversAllFiles(ctx context.Context, in *injector) error {
	p := in.striker.ps.procs[0]
	if err := errors.Join(in.prepare(ctx), in.stop(ctx, p)); err != nil {
		return err
	}
	names, err := damage.Unknown(p.dataDir())
	if len(names) > 0 {
		err = fmt.Errorf("no scenario damages %s; add them to damage.Kinds", strings.Join(names, ", "))
	}
	return errors.Join(err, in.striker.restart(p))
}

// faultsMain runs `chaos faults` and returns the exit code.
func faultsMain(args []string) int {
	flags := flag.NewFlagSet("faults", flag.ExitOnError)
	only := flags.String("only", "", "run only the scenarios whose names match this `regexp`")
	quick := flags.Bool("quick", false, "same as -only '"+quickFaults+"'")
	list := flags.Bool("list", false, "print the names of the scenarios and exit")
	seed := flags.Uint64("seed", 1, "seed that selects the damaged bytes")
	keep := flags.Bool("keep", false, "keep the directory with configurations and logs")
	flags.Parse(args)
	if *quick {
		*only = quickFaults
	}
	selected, err := regexp.Compile(*only)
	if err != nil || flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "chaos: faults takes flags only, and -only must be a regular expression; got %q\n", args)
		return 2
	}
	var chosen []faultScenario
	for _, sc := range faultScenarios() {
		if selected.MatchString(sc.name) {
			chosen = append(chosen, sc)
		}
	}
	if len(chosen) == 0 {
		fmt.Fprintf(os.Stderr, "chaos: no scenario matches %q; faults -list prints their names\n", *only)
		return 2
	}
	if *list {
		for _, sc := range chosen {
			fmt.Println(sc.name)
		}
		return 0
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := runFaultScenarios(ctx, chosen, *seed, *keep); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		return 1
	}
	return 0
}

func runFaultScenarios(ctx context.Context, scenarios []faultScenario, seed uint64, keep bool) error {
	dir := filepath.Join(runDir(os.Getpid()), "faults")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	bin, err := buildSkewed(ctx, dir)
	if err != nil {
		return err
	}
	var failed []string
	for _, sc := range scenarios {
		if ctx.Err() != nil {
			break
		}
		if why := volumesPossible(); sc.volumes && why != nil {
			fmt.Printf("skip  %s: cannot mount a file system: %v\n", sc.name, why)
			continue
		}
		start := time.Now()
		pl := plan{bin: bin, nodes: 3, seed: seed, nodeFaults: true, volumes: sc.volumes, dir: filepath.Join(dir, sc.name)}
		summary, err := sc.play(ctx, pl)
		if err != nil {
			failed = append(failed, sc.name)
			fmt.Printf("FAIL  %s (%.1f s)\n      %s\n      logs: %s\n", sc.name, time.Since(start).Seconds(),
				strings.ReplaceAll(err.Error(), "\n", "\n      "), filepath.Join(pl.dir, "n*", "log"))
			continue
		}
		fmt.Printf("ok    %s (%.1f s): %s\n", sc.name, time.Since(start).Seconds(), summary)
		if !keep {
			os.RemoveAll(pl.dir)
		}
	}
	os.Remove(bin)
	if len(failed) > 0 {
		return fmt.Errorf("%d scenarios failed; to repeat them: scripts/chaos faults -seed %d -only '^(%s)$'", len(failed), seed, strings.Join(failed, "|"))
	}
	if keep {
		fmt.Println("kept:", dir)
	} else {
		discard(dir)
	}
	return ctx.Err()
}

// violationsShown limits how many violations a failed scenario prints.
const violationsShown = 8

// play runs the scenario on a new cluster and checks G10.
func (sc faultScenario) play(ctx context.Context, pl plan) (summary string, err error) {
	c := &campaign{plan: pl}
	err = c.stage(ctx, func(ctx context.Context) error {
		s := newStriker(c.ps, c.recv, false, c.say)
		if err := s.startInjector(ctx, pl.seed); err != nil {
			return err
		}
		defer s.injector.load.Stop()
		errs := []error{sc.run(ctx, s.injector)}
		seen := s.injector.load.Observed()
		if errs[0] == nil || s.injector.load.health(time.Time{}) == nil {
			var err error
			seen, err = s.injector.audit(ctx, c.ps.procs[pl.seed%3])
			errs = append(errs, err)
		}
		found := seen.Check()
		for _, v := range found[:min(len(found), violationsShown)] {
			errs = append(errs, errors.New(v.String()))
		}
		if len(found) > violationsShown {
			errs = append(errs, fmt.Errorf("%d violations in all", len(found)))
		}
		summary = summarize(seen)
		return errors.Join(errs...)
	})
	return summary, err
}
