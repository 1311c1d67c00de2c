package raftstore

import "context"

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
	s.spawnLoop(func() { result <- s.disk.Probe() })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// diskNode implements disk.Node. The disk is in use before Raft runs, so some methods check for that.
type diskNode struct{ *Store }

func (n diskNode) Leading() bool        { return n.started.Load() && n.IsLeader() }
func (n diskNode) Abdicated() bool      { return n.gate.closed.has(badDisk) }
func (n diskNode) Dispensable() bool    { return n.membership.dispensable() }
func (n diskNode) Stopping() bool       { return n.cut.Load() }
func (n diskNode) DiskFailed(err error) { n.fail(&FatalError{FatalDisk, err}) }
func (n diskNode) LogDamaged(err error) { n.fail(&FatalError{FatalCorrupt, err}) }

func (n diskNode) HasLeader() bool {
	return n.started.Load() && n.calls.HeardWithin(2*n.config.Heartbeat+n.config.RPCTimeout)
}

func (n diskNode) LastIndex() uint64 {
	if !n.started.Load() {
		return 0
	}
	return n.raft.LastIndex()
}

func (n diskNode) SnapshotPostponed(err error) {
	n.log.Warn("snapshot of the partition log postponed: no file descriptors, memory or disk space; the node keeps a longer log meanwhile", "error", err)
}
