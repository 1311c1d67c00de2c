// Command stress repeats tests under the race detector and competing CPU load, to find intermittent failures before they are merged.
// 300 runs find a failure rate of 1% with a probability of 95%. Run it as "scripts/test stress", in the root of the repository.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

var (
	since    = flag.String("since", "HEAD", "repeat the tests that are new or changed since this commit, including uncommitted changes")
	all      = flag.Bool("all", false, "repeat all tests")
	pattern  = flag.String("run", "", "repeat the tests that match this regular expression")
	skip     = flag.String("skip", "", "leave out the tests that match this regular expression")
	runs     = flag.Int("runs", 300, "the maximum number of runs of each package")
	budget   = flag.Duration("time", time.Minute, "start no further run of a package after this time")
	parallel = flag.Int("parallel", runtime.NumCPU(), "the number of runs at the same time")
	load     = flag.Int("load", (runtime.NumCPU()+1)/2, "the number of busy threads that compete with the tests")
	race     = flag.Bool("race", true, "use the race detector, which needs a C compiler")
	tags     = flag.String("tags", "", "build tags, such as integration")
)

func main() {
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: scripts/test stress [FLAG...] [PACKAGE...]")
		flag.PrintDefaults()
	}
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := stressAll(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func stressAll(ctx context.Context, packages []string) error {
	if *runs < 1 || *parallel < 1 {
		return fmt.Errorf("-runs is %d and -parallel is %d; both must be at least 1", *runs, *parallel)
	}
	if len(packages) == 0 {
		packages = []string{"./..."}
	}
	const withTests = `{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}`
	listed, err := output(ctx, "go", slices.Concat([]string{"list", "-tags", *tags, "-f", withTests}, packages)...)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "stress")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	var failures []error
	stressed := 0
	for _, path := range strings.Fields(listed) {
		dir := "./" + strings.TrimPrefix(path, "innkeeper/")
		selected, err := selection(ctx, dir)
		if err == nil && selected != "" {
			stressed++
			err = stress(ctx, filepath.Join(work, "package.test"), dir, selected)
		}
		if ctx.Err() != nil {
			return errors.Join(append(failures, errors.New("interrupted"))...)
		} else if err != nil {
			failures = append(failures, err)
		}
	}
	if stressed == 0 && len(failures) == 0 {
		fmt.Printf("no test has changed since %s; use -since COMMIT, -run PATTERN or -all\n", *since)
	}
	return errors.Join(failures...)
}

// selection returns the value of -test.run for a package, or "" if none of its tests is to be repeated.
func selection(ctx context.Context, dir string) (string, error) {
	if *pattern != "" {
		return *pattern, nil
	} else if *all {
		return "^Test", nil
	}
	before, after := map[string]string{}, map[string]string{}
	committed, err := output(ctx, "git", "ls-tree", "--name-only", *since, dir+"/")
	if err != nil {
		return "", err
	}
	for name := range strings.Lines(committed) {
		if name = strings.TrimSpace(name); strings.HasSuffix(name, "_test.go") {
			if before[name], err = output(ctx, "git", "show", *since+":"+name); err != nil {
				return "", err
			}
		}
	}
	present, _ := filepath.Glob(filepath.Join(dir, "*_test.go")) // the pattern is valid
	for _, name := range present {
		text, err := os.ReadFile(name)
		if err != nil {
			return "", err
		}
		after[name] = string(text)
	}
	tests, err := changedTests(before, after)
	if len(tests) == 0 {
		return "", err
	}
	return "^(" + strings.Join(tests, "|") + ")$", nil
}

// stress builds the tests of one package as program, and repeats those that are selected.
func stress(ctx context.Context, program, dir, selected string) error {
	// The detector needs cgo, with which Pebble would otherwise use a C library for compression instead of the Go package of releases.
	if _, err := output(ctx, "go", "test", "-c", "-vet=off", fmt.Sprint("-race=", *race), "-tags", "pebblegozstd,"+*tags, "-o", program, dir); err != nil {
		return err
	}
	defer compete(*load)()
	began := time.Now()
	var started atomic.Uint64
	r := repeat(ctx, *runs, *parallel, *budget, func(ctx context.Context) ([]byte, error) {
		cmd := exec.CommandContext(ctx, program, "-test.run", selected, "-test.skip", *skip, "-test.shuffle=on", "-test.failfast", "-test.timeout=30m")
		cmd.Dir, cmd.WaitDelay = dir, 10*time.Second
		if first, err := strconv.ParseUint(os.Getenv("RAPID_SEED"), 10, 64); err == nil {
			// Each run gets its own order and cases. The cases of a property test use the seeds that follow the one it is given.
			seed := first + started.Add(1)<<32
			cmd.Args = append(cmd.Args, fmt.Sprint("-test.shuffle=", int64(seed)))
			cmd.Env = append(cmd.Environ(), fmt.Sprint("RAPID_SEED=", seed))
		}
		return cmd.CombinedOutput()
	})
	if r.err == nil {
		fmt.Printf("ok    %s: %d runs in %.0f s\n", dir, r.runs, time.Since(began).Seconds())
		return nil
	}
	fmt.Printf("%sFAIL  %s: in run %d\n", r.output, dir, r.runs)
	return fmt.Errorf("%s failed in run %d (%w); again: scripts/test stress -race=%t -tags '%s' -run '%s' %s", dir, r.runs, r.err, *race, *tags, selected, dir)
}

// output runs a program and returns its standard output.
func output(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	var diagnostics strings.Builder
	cmd.Stderr = &diagnostics
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, &diagnostics)
	}
	return string(out), nil
}
