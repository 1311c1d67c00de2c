package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// firstStoringLevel is the feature level of the first release that stores messages.
const firstStoringLevel = 2

// keepData upgrades a cluster whose backend is down, and checks the waiting events, cursors, usage, settings and stored messages of the release.
func (u *upgrade) keepData(ctx context.Context, s *stage) error {
	first, start := s.ps.procs[0], time.Now()
	s.recv.answer(fails)
	if err := provision(ctx, first, s.recv.url); err != nil {
		return err
	}
	crowd := u.gather(s.ps.procs)
	leave, err := crowd.listen(ctx)
	if err != nil {
		return err
	}
	defer leave()
	silence := crowd.talk(ctx)
	defer silence()
	if u.from.Level >= firstStoringLevel {
		u.stored, err = startStoredLoad(ctx, s.ps)
		if err != nil {
			return err
		}
		defer u.stored.Stop()
	}
	waiting, err := recordBacklog(ctx, first, u.names())
	if err != nil {
		return err
	}
	measured, err := recordUsage(ctx, s.ps.procs, start)
	if err != nil {
		return err
	}
	silence()
	before, err := u.backup(ctx, first, u.older)
	if err != nil {
		return err
	}

	check := func(p *proc) error {
		return errors.Join(
			waiting.visit(ctx, p),
			checkBookmarks(ctx, s.ps.procs, waiting.marks),
			measured.period.compare(ctx, s.ps.procs, measured.exported),
		)
	}
	if err := u.upgradeAll(ctx, s, crowd, check); err != nil {
		return err
	}
	for _, p := range s.ps.procs {
		if err := u.check(ctx, p, before); err != nil {
			return fmt.Errorf("%s: %w", p.Name, err)
		}
	}
	if err := u.checkStored(ctx, "of "+u.from.Series()); err != nil {
		return err
	}
	if err := errors.Join(measured.checkFinal(ctx, s.ps.procs), waiting.deliver(ctx, s)); err != nil {
		return err
	}
	leave()
	s.ps.kill9(s.ps.procs...)
	if err := u.restore(ctx, s, before, u.newer); err != nil {
		return fmt.Errorf("the release's backup, restored by this version: %w", err)
	}
	fmt.Printf("ok    data of %s: %d waiting events arrived in order; %d cursors, %d exports of usage, the settings and the backup are unchanged\n",
		u.from.Series(), waiting.size(), len(waiting.marks), len(measured.exported))
	return nil
}

// upgradeAll upgrades the cluster in the way that the manual prescribes for the release, and calls check with each upgraded node.
func (u *upgrade) upgradeAll(ctx context.Context, s *stage, crowd talkers, check func(*proc) error) error {
	if !runsBeside(u.from) {
		if err := u.restartAll(ctx, s); err != nil {
			return err
		}
		return check(s.ps.procs[0])
	}
	s.ps.bin = u.newer
	order, err := leaderLast(s)
	if err != nil {
		return err
	}
	for _, p := range order {
		if err := errors.Join(u.restart(ctx, s, crowd, p), check(p)); err != nil {
			return fmt.Errorf("after the upgrade of %s: %w", p.Name, err)
		}
	}
	return nil
}
