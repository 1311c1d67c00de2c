package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"

	"innkeeper/actor/std/parallel"
)

// wide measures the server's CPU time for each row of wideGroups, on a small input and on a large one.
type wide struct {
	Bin        string         `default:"bin/innkeeper" type:"existingfile" help:"The innkeeper program to measure."`
	Baseline   string         `type:"existingfile" help:"Another innkeeper program to measure in the same run. The table is then sorted by its ratios."`
	Centrifugo string         `type:"existingfile" help:"The centrifugo program. Without it, rows have no comparison with Centrifugo."`
	Only       *regexp.Regexp `help:"Measure only the rows whose names match this regular expression, and those that they are compared with."`
	List       bool           `help:"Print the names of the rows, and measure nothing."`
	Scale      int            `default:"1" help:"Multiply the sizes of all inputs by this."`
	Rounds     int            `default:"3" help:"Samples of each row. The table has the medians."`
	Sample     time.Duration  `default:"25ms" help:"CPU time that the server spends in one sample."`
	Parallel   int            `default:"1" help:"Groups of rows that run at the same time."`
	Libraries  string         `default:"packaging/libraries" type:"path" help:"The directory of the backend libraries."`
	Profiles   string         `type:"existingdir" help:"Write a CPU profile of each selected row on the large input to this directory."`
	Dir        string         `type:"path" help:"Where servers keep their data. Default: the system's temporary directory."`
}

// largeFactor is how many times larger the large input is.
const largeFactor = 100

// wideGroup is a set of rows that share servers, and the input on them.
type wideGroup struct {
	name  string
	small int               // size of the small input
	fill  func(*site) error // creates the input that all rows share; may be nil
	rows  []wideRow
}

// wideRow is one feature through one interface.
type wideRow struct {
	name    string
	against string // withCentrifugo, the name of the cheapest equivalent row of the group, or empty for that row itself
	prepare preparation
}

// withCentrifugo compares a row with the same operation on Centrifugo.
const withCentrifugo = "Centrifugo"

// preparation creates a row's own input on a server, and returns the operation to measure.
type preparation func(*site) (operation, error)

// operation runs once, checks its result, and returns the number of items by which its cost is divided.
type operation func() (items int, err error)

// program is the role of a server in the comparison.
type program int

const (
	thisBuild program = iota
	baselineBuild
	peerProgram
)

// cell identifies one figure of the table.
type cell struct {
	group, row string
	program    program
	large      bool
}

// Run prints the table. Rows that fail are reported, and do not keep the others from running.
func (w *wide) Run() error {
	if w.Scale < 1 || w.Rounds < 1 || w.Parallel < 1 || w.Sample <= 0 {
		return fmt.Errorf("--scale %d, --rounds %d, --parallel %d and --sample %v must all be positive", w.Scale, w.Rounds, w.Parallel, w.Sample)
	}
	groups := selectRows(wideGroups(), w.Only)
	if len(groups) == 0 {
		return fmt.Errorf("--only %q matches no row; --list prints their names", w.Only)
	}
	if w.List {
		for _, g := range groups {
			for _, r := range g.rows {
				fmt.Println(g.title(r))
			}
		}
		return nil
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	results := &wideResults{costs: map[cell]float64{}}
	var running sync.WaitGroup
	slots, errs := make(chan struct{}, w.Parallel), make([]error, len(groups))
	for i, g := range groups {
		slots <- struct{}{}
		running.Go(func() {
			errs[i] = w.measureGroup(ctx, g, results)
			<-slots
		})
	}
	running.Wait()
	fmt.Printf("Machine: %s.\n\n%s", machine(w.Dir), wideTable(groups, results.costs, w.Baseline != ""))
	return errors.Join(append(results.failures, errs...)...)
}

func (g wideGroup) title(r wideRow) string { return g.name + ": " + r.name }

// selectRows keeps the rows that match, and their references.
func selectRows(all []wideGroup, only *regexp.Regexp) (selected []wideGroup) {
	for _, g := range all {
		wanted := map[string]bool{}
		for _, r := range g.rows {
			if only == nil || only.MatchString(g.title(r)) {
				wanted[r.name], wanted[r.against] = true, true
			}
		}
		g.rows = slices.DeleteFunc(slices.Clone(g.rows), func(r wideRow) bool { return !wanted[r.name] })
		if len(g.rows) > 0 {
			selected = append(selected, g)
		}
	}
	return selected
}

// wideResults collects the figures of concurrent groups.
type wideResults struct {
	mu       sync.Mutex
	costs    map[cell]float64 // µs of CPU per item
	failures []error
}

func (r *wideResults) record(c cell, s *site, samples []float64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.costs[c] = middle(samples)
	case c.program == baselineBuild: // an earlier release may lack the feature
		fmt.Fprintf(os.Stderr, "%s: %s: no figure for %v: %v\n", c.group, c.row, s, err)
	default:
		r.failures = append(r.failures, fmt.Errorf("%s: %s, %v: %w", c.group, c.row, s, err))
	}
}

// measureGroup starts a server for each program and size, and measures the group's rows on them.
func (w *wide) measureGroup(ctx context.Context, g wideGroup, results *wideResults) error {
	fmt.Fprintln(os.Stderr, "—", g.name)
	ctx, cancel := context.WithTimeout(ctx, time.Duration(w.Scale)*10*time.Minute)
	defer cancel()
	programs := []string{thisBuild: w.Bin, baselineBuild: w.Baseline, peerProgram: ""}
	if slices.ContainsFunc(g.rows, func(r wideRow) bool { return r.against == withCentrifugo }) {
		programs[peerProgram] = w.Centrifugo
	}
	var sites []*site
	for role, bin := range programs {
		for _, factor := range []int{1, largeFactor} {
			if bin == "" {
				continue
			}
			s := &site{ctx: ctx, program: program(role), bin: bin, libraries: w.Libraries, n: g.small * w.Scale * factor, large: factor > 1}
			defer s.close()
			sites = append(sites, s)
		}
	}
	if err := errors.Join(parallel.Each(sites, func(s *site) error { return s.start(w.Dir, g.fill) })...); err != nil {
		return fmt.Errorf("%s: %w", g.name, err)
	}
	for _, r := range g.rows {
		w.measureRow(g, r, sites, results)
		if ctx.Err() != nil {
			return fmt.Errorf("%s: %w", g.title(r), ctx.Err())
		}
	}
	return nil
}

// measureRow lets the servers take turns, so that other load on the machine affects them alike.
func (w *wide) measureRow(g wideGroup, r wideRow, sites []*site, results *wideResults) {
	sites = slices.DeleteFunc(slices.Clone(sites), func(s *site) bool { return s.program == peerProgram && r.against != withCentrifugo })
	operations, samples, errs := make([]operation, len(sites)), make([][]float64, len(sites)), make([]error, len(sites))
	var preparing sync.WaitGroup
	for i, s := range sites {
		defer s.releaseTo(len(s.cleanups))
		preparing.Go(func() {
			operations[i], errs[i] = r.prepare(s)
			if errs[i] == nil {
				_, errs[i] = operations[i]() // warm up
			}
		})
	}
	preparing.Wait()
	for range w.Rounds {
		for i, s := range sites {
			if errs[i] == nil {
				var cost float64
				cost, errs[i] = sampleCost(s.cpu, operations[i], w.Sample)
				samples[i] = append(samples[i], cost)
			}
		}
	}
	for i, s := range sites {
		profiled := w.Profiles != "" && s.program == thisBuild && s.large && (w.Only == nil || w.Only.MatchString(g.title(r)))
		if profiled && s.ownClock == nil && errs[i] == nil {
			name := regexp.MustCompile(`\W+`).ReplaceAllString(g.title(r), "-") + ".pprof"
			errs[i] = s.profile(operations[i], filepath.Join(w.Profiles, name))
		}
		results.record(cell{g.name, r.name, s.program, s.large}, s, samples[i], errs[i])
	}
}

// sampleCost repeats an operation until the server has used the budget, and returns the µs per item.
func sampleCost(cpu func() (time.Duration, error), op operation, budget time.Duration) (float64, error) {
	before, err := cpu()
	if err != nil {
		return 0, err
	}
	// Operations that mostly wait, such as the start of a command, would take long to use the budget.
	deadline := time.Now().Add(40 * budget)
	for total := 0; ; {
		items, err := op()
		if err != nil {
			return 0, err
		}
		total += items
		now, err := cpu()
		if err != nil {
			return 0, err
		}
		if now-before >= budget || time.Now().After(deadline) {
			return micros(now-before) / float64(total), nil
		}
	}
}
