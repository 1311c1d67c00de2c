package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"innkeeper/cmd/internal/testkit/process"
	"innkeeper/cmd/internal/version"
)

const (
	// minCapacityPercent is how much of the baseline's capacity must remain beside the reserve for a failover.
	minCapacityPercent = 60
	// baselineVersion is the last release without that reserve.
	baselineVersion = "0.3"
	// fillTimeout bounds the time for filling one cluster.
	fillTimeout = 85 * time.Second
)

// compareCapacity fills a cluster of the baseline program and then one of r.bin, and compares how much a single app retains.
func (r *memoryRun) compareCapacity(ctx context.Context, dir, baseline string) (findings []string, err error) {
	if baseline == "" {
		release, _ := version.Find(baselineVersion)
		if baseline, err = releaseBinary(ctx, release); err != nil {
			return nil, err
		}
	}
	var retained [2]int64
	for i, bin := range []string{baseline, r.bin} {
		run := &memoryRun{bin: bin, sizes: r.sizes}
		if err := run.fill(ctx, filepath.Join(dir, fmt.Sprint("n", i+1))); err != nil {
			return nil, fmt.Errorf("%s: %w", bin, err)
		}
		retained[i] = run.retained.Load()
		peak := max(run.peaks[0].Load(), run.peaks[1].Load(), run.peaks[2].Load())
		fmt.Printf("      %s retains %.1f MB; the fullest node peaked at %d of %d MiB\n", bin, float64(retained[i])/1e6, peak>>20, r.sizes[0]>>20)
		if i == 1 && peak > r.sizes[0] {
			findings = append(findings, "a node exceeded its size")
		}
	}
	percent := 100 * retained[1] / retained[0]
	if fmt.Printf("      this build retains %d%% of the baseline\n", percent); percent < minCapacityPercent {
		findings = append(findings, fmt.Sprintf("a single app retains %d%% of the baseline, want at least %d%%", percent, minCapacityPercent))
	}
	return findings, nil
}

// fill starts a cluster, publishes until it is full, and stops it.
func (r *memoryRun) fill(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(ctx, fillTimeout)
	var running sync.WaitGroup
	defer func() {
		cancel()
		running.Wait()
		r.kill()
	}()
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	if err := r.start(ctx, dir, greedyApp); err != nil {
		return err
	}
	running.Go(func() { r.watchMemory(ctx) })
	data := strings.Repeat("x", 50_000)
	for w := range 4 {
		running.Go(func() {
			for i := w; ctx.Err() == nil; i += 4 {
				if postText(ctx, r.healthy(i), greedyKey, fmt.Sprint("flood:", i%1999), data) == nil {
					r.retained.Add(int64(len(data)))
				} else {
					pass(ctx, 10*time.Millisecond)
				}
			}
		})
	}
	// One node can refuse publishes while others are not full, or until it has collected garbage. The cluster is full when ten seconds
	// have added at most 1%.
	for before := int64(0); ; {
		if pass(ctx, 10*time.Second); ctx.Err() != nil {
			return fmt.Errorf("the cluster was not full after %v: %w", fillTimeout, ctx.Err())
		}
		now := r.retained.Load()
		if fmt.Printf("      %s has accepted %.1f MB\n", r.bin, float64(now)/1e6); now <= before+before/100 {
			break
		}
		before = now
	}
	for _, p := range r.ps.procs {
		if err := p.Process().Alive(); err != nil {
			return err
		}
	}
	if r.retained.Load() == 0 {
		return fmt.Errorf("no publish was accepted: %w", postText(ctx, r.ps.procs[0], greedyKey, "flood:0", "x"))
	}
	return nil
}

func (r *memoryRun) kill() {
	if r.ps != nil {
		for _, p := range r.ps.procs {
			process.Kill(p.Node)
		}
	}
}
