package main

import (
	"context"
	"errors"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/checker"
)

const (
	stallFor, runFor = 2 * time.Second, 500 * time.Millisecond
	// handoverStalls is after how many stalls a node must have handed over its work.
	handoverStalls = 5
)

// stall stops a node repeatedly. Once it has had time to hand over, no publish through another node may wait for one of its stalls.
func (in *injector) stall(ctx context.Context, b *blow, p *proc) (err error) {
	defer in.striker.note(b, checker.Paused)()
	cycle := func() {
		err = errors.Join(err, p.Signal(syscall.SIGSTOP))
		pass(ctx, stallFor)
		err = errors.Join(err, p.Signal(syscall.SIGCONT))
		pass(ctx, runFor)
	}
	for range handoverStalls {
		cycle()
	}
	defer in.load.BeginFault(p.Name, b.title(), stallFor/2)()
	for range max(1, b.lasts/(stallFor+runFor)) {
		cycle()
	}
	if p.IsReady() {
		err = errors.Join(err, errors.New(p.Name+" reports that it is ready although it stalls"))
	}
	return err
}
