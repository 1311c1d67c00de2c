package disk

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// followerPatience is the number of timeouts for which a follower's write may hang. If storage that all nodes share stalls, the leader
// stops first, even if it has nothing to write (see tryDisk in package raftstore). No node then renews leases, and the followers keep
// running, because they have the messages that exist only in memory.
const followerPatience = 2

// A snapshot takes several syncs, and one of all its data. So it gets more time, and some for each MiB.
const (
	snapshotPatience = 6
	snapshotPerMiB   = time.Second
)

// Node is what a Guard needs from the node that uses the disk. Its methods may be called from any goroutine.
type Node interface {
	Leading() bool
	HasLeader() bool   // a leader's heartbeats arrive
	Abdicated() bool   // the other nodes do not depend on this one, so it can wait for its disk indefinitely
	Dispensable() bool // the other voters are a quorum
	LastIndex() uint64 // of the log or the latest snapshot
	Stopping() bool    // the node is permanently off the network

	// DiskFailed and LogDamaged stop the node. They take it off the network before they return, and may be called repeatedly.
	DiskFailed(error)
	LogDamaged(error)
	// SnapshotPostponed reports a failed snapshot that a later one will replace.
	SnapshotPostponed(error)
}

// Observer is notified when operations begin and end. It is documented as raftstore.DiskObserver.
type Observer interface {
	BeginWrite() (done func())
	BeginBulk() (done func())
	BeginSpaceWait() (done func())
}

// Guard is the Session that Raft uses. It stops the node when the disk fails or hangs. Raft would panic or retry, but after a failed sync
// the content of the disk is unknown. The Guard therefore takes the node off the network first, and only then gives Raft a harmless
// result, which can no longer reach another node.
type Guard struct {
	Session
	node     Node
	observer Observer
	timeout  time.Duration   // how long a write may take while this node leads
	closing  <-chan struct{} // closed when the store begins to stop

	writing   atomic.Int32 // writes to the log or the stable store that are in progress
	snapshots atomic.Uint64
}

// NewGuard guards a session. timeout limits a leader's writes, and closing ends the retries on a full disk.
func NewGuard(s Session, node Node, observer Observer, timeout time.Duration, closing <-chan struct{}) *Guard {
	return &Guard{Session: s, node: node, observer: observer, timeout: timeout, closing: closing}
}

// Writing reports whether a write to the log or the stable store is in progress.
func (g *Guard) Writing() bool { return g.writing.Load() > 0 }

// Snapshots counts the snapshots that were written or installed.
func (g *Guard) Snapshots() uint64 { return g.snapshots.Load() }

// Probe makes a small synced write.
func (g *Guard) Probe() error {
	return g.write("testing the disk", func() error { return g.Session.Set(keyTry, nil) })
}

// write runs a write under the watchdog. A leader whose disk hangs still sends heartbeats, so no election would replace it. A
// follower whose disk hangs still answers them and renews its lease, but applies nothing any more: it would neither learn of
// partitions that it has to take over nor of revoked tokens.
func (g *Guard) write(op string, fn func() error) error { return g.writes(op, 1, fn) }

// writes is write for what takes n transactions.
func (g *Guard) writes(op string, n uint64, fn func() error) error {
	if g.node.Stopping() {
		return ErrClosed
	}
	g.writing.Add(1)
	defer g.writing.Add(-1)
	err := g.watched(op, time.Duration(n-1)*g.timeout, func() error { return g.retryWhileFull(fn) })
	if err != nil {
		g.node.DiskFailed(fmt.Errorf("%s: %w", op, err))
	}
	return err
}

// watched runs an operation and stops the node if it hangs. The operation may take more than a write by extra.
func (g *Guard) watched(op string, extra time.Duration, fn func() error) error {
	var returned atomic.Bool
	defer returned.Store(true)
	w := watch(g.timeout+extra, func(passed time.Duration) bool {
		if g.node.Abdicated() {
			return false
		}
		overdueForFollower := passed >= followerPatience*g.timeout+extra
		mustStop := g.node.Leading() || overdueForFollower && g.node.HasLeader()
		if !mustStop {
			return false
		}
		if returned.Load() { // checked last, because the end of the operation can be what made this node a leader or gave it one
			return true
		}
		g.node.DiskFailed(fmt.Errorf("%s: %s has been blocked for %v", g.File(), op, passed))
		return true
	})
	defer w.done()
	if extra > 0 {
		defer g.observer.BeginBulk()()
	} else {
		defer g.observer.BeginWrite()()
	}
	return fn()
}

func (g *Guard) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

func (g *Guard) StoreLogs(logs []*raft.Log) error {
	return g.write("storing entries", func() error { return g.Session.StoreLogs(logs) })
}

func (g *Guard) DeleteRange(lo, hi uint64) error {
	return g.writes("deleting entries", 1+(hi-min(lo, hi))/deleteChunk, func() error { return g.Session.DeleteRange(lo, hi) })
}

// GetLog hands out a no-op for what cannot be read when the node stops, since raft panics without one. The FSM applies
// nothing any more by then.
func (g *Guard) GetLog(index uint64, l *raft.Log) error {
	err := g.Session.GetLog(index, l)
	if err == nil {
		return nil
	}
	if !g.node.Stopping() && !errors.Is(err, raft.ErrLogNotFound) {
		g.node.LogDamaged(err)
	}
	if g.node.Stopping() {
		*l = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	return err
}

// Set and SetUint64 store terms and votes. They return no error, because Raft would panic.
func (g *Guard) Set(key, val []byte) error {
	_ = g.write("storing a vote", func() error { return g.Session.Set(key, val) })
	return nil
}

func (g *Guard) SetUint64(key []byte, val uint64) error {
	_ = g.write("storing a term", func() error { return g.Session.SetUint64(key, val) })
	return nil
}

func (g *Guard) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if g.node.Stopping() {
		return nil, ErrClosed
	}
	local := index <= g.node.LastIndex() // a snapshot that is received from the leader is ahead of this node
	var sink raft.SnapshotSink
	err := g.watched("creating a snapshot", snapshotPatience*g.timeout, func() (err error) {
		sink, err = g.Session.Create(version, index, term, configuration, configurationIndex, trans)
		return err
	})
	if err != nil {
		g.failed("creating a snapshot", local, err)
		return nil, err
	}
	return &guardedSink{SnapshotSink: sink, disk: g, local: local}, nil
}

// failed judges the failure of a snapshot; see shortage.go. A local snapshot that finds the disk full is postponed as well, because the
// log still has all its entries. A node that cannot store a received one has no other way to catch up.
func (g *Guard) failed(op string, local bool, err error) {
	if IsShortage(err) || local && isNoSpace(err) {
		g.node.SnapshotPostponed(err)
		return
	}
	g.node.DiskFailed(fmt.Errorf("%s: %w", op, err))
}

// guardedSink reports failures, counts successes and gives up when the node stops.
type guardedSink struct {
	raft.SnapshotSink
	disk   *Guard
	local  bool // taken by this node, not received
	size   int
	closed bool
}

// watched runs an operation on the snapshot under the watchdog: a follower that receives one does nothing else meanwhile.
func (k *guardedSink) watched(op string, fn func() error) error {
	return k.disk.watched(op, snapshotPatience*k.disk.timeout+time.Duration(k.size>>20)*snapshotPerMiB, fn)
}

func (k *guardedSink) Write(b []byte) (int, error) {
	if k.disk.node.Stopping() {
		return 0, ErrClosed
	}
	n := 0
	err := k.watched("writing a snapshot", func() (err error) {
		n, err = k.SnapshotSink.Write(b)
		return err
	})
	k.size += n
	if err != nil {
		k.disk.failed("writing a snapshot", k.local, err)
	}
	return n, err
}

func (k *guardedSink) Close() error {
	if k.closed {
		return nil // raft closes it after Persist has
	}
	k.closed = true
	if err := k.watched("finishing a snapshot", k.SnapshotSink.Close); err != nil {
		k.disk.failed("finishing a snapshot", k.local, err)
		return err
	}
	k.disk.snapshots.Add(1)
	return nil
}
