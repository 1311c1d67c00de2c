package raftstore

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"time"
)

const (
	// spaceRetry is the interval between attempts of a write that found the disk full.
	spaceRetry = 500 * time.Millisecond
	// spaceRetries is how often it is repeated unless the node abdicates. Then it fails, and the store stops.
	spaceRetries = 6
)

// DiskObserver is told when operations on the disk begin and end. Its methods must not block.
type DiskObserver interface {
	// BeginWrite is called for a single transaction, and BeginBulk for what may take long on a healthy disk.
	BeginWrite() (done func())
	BeginBulk() (done func())
	// BeginSpaceWait is called when a write has found the disk full and is being retried.
	BeginSpaceWait() (done func())
}

// unobserved is the default DiskObserver.
type unobserved struct{}

func (unobserved) BeginWrite() func() { return func() {} }

func (unobserved) BeginBulk() func() { return func() {} }

func (unobserved) BeginSpaceWait() func() { return func() {} }

// ProbeDisk makes a small synced write. If ctx ends first, the write continues in the background.
func (s *Store) ProbeDisk(ctx context.Context) error {
	result := make(chan error, 1)
	s.spawnLoop(func() { result <- s.writeProbe() })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *Store) writeProbe() error {
	return s.disk.write("testing the disk", func() error { return s.disk.session.Set(keyTry, nil) })
}

// isNoSpace reports whether a write call found the disk full. Such a transaction was rolled back and can be repeated. The same is not
// true after a failed sync, which bbolt reports as a bare errno.
func isNoSpace(err error) bool {
	path, ok := errors.AsType[*fs.PathError](err)
	return ok && path.Op != "sync" && (errors.Is(path, syscall.ENOSPC) || errors.Is(path, syscall.EDQUOT))
}

// retryWhileFull runs a transaction, and repeats it while the disk is full and the cluster can continue without this node. To Raft
// and to the watchdog that is a write that takes long.
func (g *guardedDisk) retryWhileFull(transaction func() error) error {
	err := transaction()
	if !isNoSpace(err) || !g.dispensable() {
		return err
	}
	defer g.observer.BeginSpaceWait()()
	retry := time.NewTicker(spaceRetry)
	defer retry.Stop()
	for retries := 0; isNoSpace(err) && (retries < spaceRetries || g.abdicated()); retries++ {
		select {
		case <-retry.C:
			err = transaction()
		case <-g.closing:
			return err
		}
	}
	return err
}

// lastIndex is 0 until Raft runs.
func (s *Store) lastIndex() uint64 {
	if !s.started.Load() {
		return 0
	}
	return s.raft.LastIndex()
}
