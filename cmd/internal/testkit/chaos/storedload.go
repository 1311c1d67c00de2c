package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"innkeeper/cluster/secure"
	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/writers"
)

const (
	storedChannels = 30
	storedEvery    = 300 * time.Millisecond
)

// storedLoad is the G10 workload on real processes.
type storedLoad struct {
	*writers.Group
	ps *processes
}

// equip gives each node a clock that can be skewed and, if asked for, a volume. Call unmount after the nodes have ended.
func equip(procs []*proc, volumes bool) (unmount func(), err error) {
	unmount = func() {
		for _, p := range procs {
			if p.volume == nil {
				continue
			}
			if err := p.volume.close(); err != nil {
				fmt.Printf("cannot remove the volume of %s: %v\n", p.Name, err)
			}
		}
	}
	for _, p := range procs {
		p.In = append(p.In, "env", "CLOCK_SKEW_FILE="+p.skewFile())
		if volumes {
			if p.volume, err = mountVolume(p.dataDir()); err != nil {
				break
			}
		}
	}
	return unmount, err
}

// issueToken configures an admin token on all nodes. The control API requires one from outside a node's network namespace.
func issueToken(procs []*proc) (err error) {
	token := secure.NewSecret()
	for _, p := range procs {
		p.token = token
		err = errors.Join(err, p.Edit(func(text string) string { return text + fmt.Sprintf("admin: {tokens: [%q]}\n", token) }))
	}
	return err
}

// buildSkewed builds this version with a clock that a file can skew.
func buildSkewed(ctx context.Context, into string) (string, error) {
	bin := filepath.Join(into, "innkeeper-skewed")
	_, err := output(ctx, ".", "go", "build", "-buildvcs=false", "-tags", "skewed", "-o", bin, "./cmd/innkeeper")
	return bin, err
}

// startStoredLoad creates the namespace and starts the workload. The namespace is created through the control API, because the
// first release does not accept persist in its configuration file.
func startStoredLoad(ctx context.Context, ps *processes) (*storedLoad, error) {
	return startStoredLoadEvery(ctx, ps, storedEvery)
}

// startStoredLoadEvery is startStoredLoad with another interval between the publishes to a channel.
func startStoredLoadEvery(ctx context.Context, ps *processes, every time.Duration) (*storedLoad, error) {
	namespace := map[string]any{"id": writers.Namespace, "persist": writers.Retention.String()}
	if _, err := ps.procs[0].control(ctx, "POST", "/apps/demo/namespaces", namespace); err != nil {
		return nil, err
	}
	cfg := writers.Config{Endpoint: guest, Channels: storedChannels, Every: every}
	for _, p := range ps.procs {
		cfg.Nodes = append(cfg.Nodes, writers.Node{Name: p.Name, Addr: p.Client})
	}
	return &storedLoad{writers.Start(ctx, cfg), ps}, nil
}

// startInjector starts the workload and lets the striker apply node faults.
func (s *striker) startInjector(ctx context.Context, seed uint64) error {
	load, err := startStoredLoad(ctx, s.ps)
	s.injector = &injector{striker: s, load: load, rng: rand.New(rand.NewPCG(seed, 3))}
	return err
}

// awaitHealthy waits until all nodes are ready, partitions are balanced and replicated, all channels accept publishes, and
// each writer is at its own node.
func (l *storedLoad) awaitHealthy(ctx context.Context) error {
	since := time.Now()
	var why error
	if !poll(ctx, readyMax, func() bool {
		why = l.health(since)
		return why == nil
	}) {
		return fmt.Errorf("the cluster is not healthy after %v: %w", readyMax, why)
	}
	return nil
}

func (l *storedLoad) health(since time.Time) error {
	for _, p := range l.ps.procs {
		if !p.IsReady() {
			return fmt.Errorf("%s is not ready", p.Name)
		}
		st, err := p.status()
		if err != nil {
			return err
		}
		p.id = st.Node // a repaired node may have a new one
		share := len(st.Partitions) / len(l.ps.procs)
		if owned := slices.DeleteFunc(st.Partitions, func(s tableSlot) bool { return s.Owner != p.id }); len(owned) < share {
			return fmt.Errorf("%s owns %d partitions instead of %d", p.Name, len(owned), share)
		}
		if err := l.Replicated(context.Background(), p.Admin); err != nil {
			return err
		}
	}
	if !l.Accepting(since) {
		return errors.New("some channels accept no publishes")
	}
	if !l.Rebalance() {
		return errors.New("a writer is not served by its own node")
	}
	return nil
}

// readThrough reads the history of all channels through any ready node except one, which may be nil.
func (l *storedLoad) readThrough(ctx context.Context, except *proc, name string) error {
	err := errors.New("no node is ready")
	if !poll(ctx, readyMax, func() bool {
		at := slices.IndexFunc(l.ps.procs, func(p *proc) bool { return p != except && p.IsReady() })
		if at >= 0 {
			err = l.ReadHistory(ctx, l.ps.procs[at].Client, name)
		}
		return err == nil
	}) {
		return fmt.Errorf("history cannot be read %s for %v: %w", name, readyMax, err)
	}
	return nil
}

// audit ends the workload and returns what it observed. It reads the history from the running cluster, again after all nodes
// were killed, and once more without each of the absent nodes, which shows that the remaining copies are complete.
func (in *injector) audit(ctx context.Context, absent ...*proc) (*checker.Containment, error) {
	s, l := in.striker, in.load
	err := l.awaitHealthy(ctx)
	l.Stop()
	err = errors.Join(err, l.readThrough(ctx, nil, "at the end"), in.killAndRestart(s.ps.procs, nil))
	err = errors.Join(err, l.readThrough(ctx, nil, "after a restart of all nodes"))
	for _, p := range absent {
		for _, other := range s.ps.procs {
			err = errors.Join(err, s.serving(ctx, other))
		}
		pass(ctx, replicateWait)
		err = errors.Join(err, in.killAndRestart([]*proc{p}, func() error { return l.readThrough(ctx, p, "without "+p.Name) }))
	}
	return l.Observed(), err
}

// summarize describes the observations in one line.
func summarize(c *checker.Containment) string {
	acked := 0
	for _, p := range c.Publishes {
		if !p.Acked.IsZero() {
			acked++
		}
	}
	text := fmt.Sprintf("%d acknowledged messages checked in %d readings of history", acked, len(c.Readings))
	var longest time.Duration
	for _, f := range c.Faults {
		if f.ResumeWithin > 0 {
			longest = max(longest, c.LongestOutage(f))
		}
	}
	if longest > 0 {
		text += fmt.Sprintf("; longest publish outage %.1f s", longest.Seconds())
	}
	return text
}
