package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
	"innkeeper/cmd/internal/testkit/damage"
)

const (
	// slowWrite is how long a slow disk stays frozen between two moments in which writes pass.
	slowWrite = 700 * time.Millisecond
	// replicateWait lets partitions regain their in-sync replicas after nodes have started.
	replicateWait = 3 * time.Second
)

// injector applies node faults. Each one runs alone on a healthy cluster, so that the G10 checker can attribute every
// disconnect and every refused publish to it.
type injector struct {
	striker *striker // stops and starts processes, and records outages for the other checkers
	load    *storedLoad
	rng     *rand.Rand
}

func (p *proc) dataDir() string  { return filepath.Join(p.Dir, "data") }
func (p *proc) skewFile() string { return filepath.Join(p.Dir, "clock-skew") }

// setSkew changes the clock of a node that was built with the tag skewed. The machine's clock is not affected.
func (p *proc) setSkew(d time.Duration) error {
	fresh := p.skewFile() + ".new"
	return errors.Join(os.WriteFile(fresh, []byte(d.String()), 0o644), os.Rename(fresh, p.skewFile()))
}

// prepare corrects all clocks and waits until the cluster is healthy.
func (in *injector) prepare(ctx context.Context) error {
	for _, p := range in.striker.ps.procs {
		if err := p.setSkew(0); err != nil {
			return err
		}
	}
	return in.load.awaitHealthy(ctx)
}

// inject applies the fault to the blow's node and returns when that node is ready again.
func (in *injector) inject(ctx context.Context, b *blow) error {
	s := in.striker
	p := s.ps.procs[b.nodes[0]]
	var err error
	switch b.kind {
	case clockOffset:
		err = in.restartWithOffset(ctx, b, p)
	case restoreAll:
		err = in.restore(ctx, b, p, s.ps.procs)
	case midPublish:
		in.load.Burst()
		pass(ctx, time.Duration(in.rng.IntN(5000))*time.Microsecond)
		err = in.killAndRestart(s.ps.procs, nil)
	case bitFlip, truncation:
		if err = in.ensureFile(ctx, b, p); err != nil {
			return err
		}
		defer in.load.BeginFault(p.Name, b.title(), 0)()
		err = in.corrupt(ctx, b, p)
	case stalling:
		err = in.stall(ctx, b, p)
	case restoreOne:
		defer in.load.BeginFault(p.Name, b.title(), 0)()
		err = in.restore(ctx, b, p, []*proc{p})
	default:
		return in.degrade(ctx, b, p)
	}
	b.to = time.Now()
	for _, p := range s.ps.procs {
		err = errors.Join(err, s.serving(ctx, p))
	}
	return err
}

// degrade applies a fault of the disk or the clock to a running node, which must recover without a restart.
func (in *injector) degrade(ctx context.Context, b *blow, p *proc) (err error) {
	limit := checker.ResumeLimit
	var undo func() error
	switch b.kind {
	case clockStep:
		err, undo = p.setSkew(b.offset), func() error { return p.setSkew(0) }
	case diskHang:
		err, undo = p.volume.freeze(), p.volume.thaw
	case diskSlow:
		limit, undo = 0, stutter(ctx, p.volume)
	case diskLow:
		err, undo = p.volume.fill(volumeBytes/50), p.volume.empty
	case noSpace:
		err, undo = p.volume.fill(0), p.volume.empty
	default:
		err = fmt.Errorf("no such fault: %s", b.kind)
	}
	if err != nil {
		return err
	}
	defer in.striker.note(b, checker.Cut)()
	defer in.load.BeginFault(p.Name, b.title(), limit)()
	b.sustain(ctx)
	err = undo()
	b.to = time.Now()
	return errors.Join(err, in.striker.serving(ctx, p))
}

// stutter freezes and thaws a volume repeatedly until stop is called. The volume is thawed when stop returns.
func stutter(ctx context.Context, v *volume) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			if err = v.freeze(); err == nil {
				pass(ctx, slowWrite)
				err = v.thaw()
				pass(ctx, 2*time.Millisecond)
			}
		}
		done <- err
	}()
	return func() error {
		cancel()
		return <-done
	}
}

// restartWithOffset leaves the clock wrong until the next node fault, so that it is also wrong during the faults in between.
func (in *injector) restartWithOffset(ctx context.Context, b *blow, p *proc) error {
	s := in.striker
	for i := range s.ps.procs {
		next := s.ps.procs[(p.index+i)%len(s.ps.procs)]
		err := in.stop(ctx, next)
		if next == p {
			err = errors.Join(err, p.setSkew(b.offset))
		}
		if err := errors.Join(err, s.restart(next), s.serving(ctx, next)); err != nil {
			return err
		}
		pass(ctx, b.lasts/time.Duration(len(s.ps.procs)))
	}
	return nil
}

// stop ends a node with SIGTERM.
func (in *injector) stop(ctx context.Context, p *proc) error {
	in.striker.expectEnd(p, true)
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.Gone():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(exitMax):
		in.striker.ps.kill9(p)
		return fmt.Errorf("%s is still running %v after SIGTERM", p.Name, exitMax)
	}
}

// killAndRestart kills nodes at once, calls meanwhile unless it is nil, and starts them again.
func (in *injector) killAndRestart(procs []*proc, meanwhile func() error) (err error) {
	s, killed := in.striker, &blow{}
	for _, p := range procs {
		killed.nodes = append(killed.nodes, p.index)
		s.expectEnd(p, true)
	}
	defer s.note(killed, checker.Dead)()
	s.ps.kill9(procs...)
	if meanwhile != nil {
		err = meanwhile()
	}
	for _, p := range procs {
		err = errors.Join(err, s.restart(p))
	}
	return err
}

// restore copies the data directory of p, waits, kills the given nodes, and restarts them with p on the copy.
func (in *injector) restore(ctx context.Context, b *blow, p *proc, killed []*proc) error {
	saved := filepath.Join(p.Dir, "copy")
	defer os.RemoveAll(saved)
	resumed := in.striker.note(b, checker.Paused)
	// The process is paused so that the copy is of one instant, like a snapshot of its disk.
	err := p.Signal(syscall.SIGSTOP)
	err = errors.Join(err, damage.ReplaceContents(saved, p.dataDir()), p.Signal(syscall.SIGCONT))
	resumed()
	if err != nil {
		return err
	}
	pass(ctx, b.lasts)
	return in.killAndRestart(killed, func() error { return damage.ReplaceContents(p.dataDir(), saved) })
}

// ensureFile restarts the node if it has no file of the kind yet. Pebble writes its first table when it replays its log.
func (in *injector) ensureFile(ctx context.Context, b *blow, p *proc) error {
	if b.file.AfterStop || b.file.Newest(p.dataDir()) != "" {
		return nil
	}
	return errors.Join(in.killAndRestart([]*proc{p}, nil), in.striker.serving(ctx, p), in.prepare(ctx))
}

// corrupt flips bits in one file or truncates it.
func (in *injector) corrupt(ctx context.Context, b *blow, p *proc) error {
	apply := func() error {
		file := b.file.Newest(p.dataDir())
		switch {
		case file == "":
			return fmt.Errorf("%s has no file %s to damage", p.Name, b.file.Pattern)
		case b.kind == truncation:
			return damage.Truncate(file, in.rng)
		}
		return damage.FlipBits(file, in.rng)
	}
	if b.file.AfterStop {
		if err := in.stop(ctx, p); err != nil {
			return err
		}
	}
	if !b.running {
		return in.killAndRestart([]*proc{p}, apply)
	}
	// A running node may exit when it finds the damage. The restart afterwards makes it read its files at the latest.
	defer in.striker.note(b, checker.Dead)()
	in.striker.expectEnd(p, true)
	err := errors.Join(apply(), in.load.readThrough(ctx, p, "with a damaged file on "+p.Name))
	pass(ctx, b.lasts)
	return errors.Join(err, in.killAndRestart([]*proc{p}, nil))
}
