package raftstore

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// followerPatience is for how many timeouts a follower's write may hang. A stall of storage that all nodes share stops the leader
// first, even if it has nothing to write: see tryDisk. Then nobody renews leases, and the followers stay: they have the messages that are in memory only.
const followerPatience = 2

// A snapshot takes several syncs, and one of all its data. So it gets more time, and some for each MiB.
const (
	snapshotPatience = 6
	snapshotPerMiB   = time.Second
)

// guardedDisk stands between raft and the disk. Raft meets a failing disk by panicking, or by trying again; this package
// stops the node instead (after a failed sync nobody knows what is on the disk). So the first failure is reported with
// stop, which cuts the node from the network before it returns, and only then is raft told something harmless: what it
// believes from there on reaches nobody.
type guardedDisk struct {
	session
	timeout  time.Duration // how long a write may take while this node leads
	leading  func() bool
	led      func() bool       // a leader's heartbeats arrive
	stop     func(*FatalError) // reports and cuts off; returns at once when called again
	stopping func() bool
	stats    *counters
	postpone func(error) // a snapshot failed, and another one will do

	observer    DiskObserver
	abdicated   func() bool     // the other nodes do not depend on this one, so it can wait for its disk indefinitely
	dispensable func() bool     // the other voters are a quorum
	lastIndex   func() uint64   // of the log or the latest snapshot
	closing     <-chan struct{} // closed when the store begins to stop

	writing atomic.Int32 // writes to the log or the stable store that are in progress
}

// write runs a write under the watchdog. A leader whose disk hangs still sends heartbeats, so nobody would replace it. A
// follower whose disk hangs still answers them and renews its lease, but applies nothing any more: it would neither learn of
// partitions that it has to take over nor of revoked tokens.
func (g *guardedDisk) write(op string, fn func() error) error { return g.writes(op, 1, fn) }

// writes is write for what takes n transactions.
func (g *guardedDisk) writes(op string, n uint64, fn func() error) error {
	if g.stopping() {
		return ErrClosed
	}
	g.writing.Add(1)
	defer g.writing.Add(-1)
	err := g.watched(op, time.Duration(n-1)*g.timeout, func() error { return g.retryWhileFull(fn) })
	if err != nil {
		g.stop(&FatalError{FatalDisk, fmt.Errorf("%s: %w", op, err)})
	}
	return err
}

// watched runs an operation and stops the node if it hangs. The operation may take more than a write by extra.
func (g *guardedDisk) watched(op string, extra time.Duration, fn func() error) error {
	var returned atomic.Bool
	defer returned.Store(true)
	w := watch(g.timeout+extra, func(passed time.Duration) bool {
		if g.abdicated() || !g.leading() && (passed < followerPatience*g.timeout+extra || !g.led()) {
			return false
		}
		if returned.Load() { // checked last, because the end of the operation can be what made this node a leader or gave it one
			return true
		}
		g.stop(&FatalError{FatalDisk, fmt.Errorf("%s: %s has been blocked for %v", g.file(), op, passed)})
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

func (g *guardedDisk) StoreLog(l *raft.Log) error { return g.StoreLogs([]*raft.Log{l}) }

func (g *guardedDisk) StoreLogs(logs []*raft.Log) error {
	return g.write("storing entries", func() error { return g.session.StoreLogs(logs) })
}

func (g *guardedDisk) DeleteRange(lo, hi uint64) error {
	return g.writes("deleting entries", 1+(hi-min(lo, hi))/deleteChunk, func() error { return g.session.DeleteRange(lo, hi) })
}

// GetLog hands out a no-op for what cannot be read when the node stops, since raft panics without one. The FSM applies
// nothing any more by then.
func (g *guardedDisk) GetLog(index uint64, l *raft.Log) error {
	err := g.session.GetLog(index, l)
	if err == nil {
		return nil
	}
	if !g.stopping() && !errors.Is(err, raft.ErrLogNotFound) {
		g.stop(&FatalError{FatalCorrupt, err})
	}
	if g.stopping() {
		*l = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	return err
}

// Set and SetUint64 keep terms and votes. Raft panics if they fail, so it never hears of it.
func (g *guardedDisk) Set(key, val []byte) error {
	_ = g.write("storing a vote", func() error { return g.session.Set(key, val) })
	return nil
}

func (g *guardedDisk) SetUint64(key []byte, val uint64) error {
	_ = g.write("storing a term", func() error { return g.session.SetUint64(key, val) })
	return nil
}

func (g *guardedDisk) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if g.stopping() {
		return nil, ErrClosed
	}
	local := index <= g.lastIndex() // a snapshot that is received from the leader is ahead of this node
	var sink raft.SnapshotSink
	err := g.watched("creating a snapshot", snapshotPatience*g.timeout, func() (err error) {
		sink, err = g.session.Create(version, index, term, configuration, configurationIndex, trans)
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
func (g *guardedDisk) failed(op string, local bool, err error) {
	if isShortage(err) || local && isNoSpace(err) {
		g.postpone(err)
		return
	}
	g.stop(&FatalError{FatalDisk, fmt.Errorf("%s: %w", op, err)})
}

// guardedSink reports failures, counts successes and gives up when the node stops.
type guardedSink struct {
	raft.SnapshotSink
	disk   *guardedDisk
	local  bool // taken by this node, not received
	size   int
	closed bool
}

// watched runs an operation on the snapshot under the watchdog: a follower that receives one does nothing else meanwhile.
func (k *guardedSink) watched(op string, fn func() error) error {
	return k.disk.watched(op, snapshotPatience*k.disk.timeout+time.Duration(k.size>>20)*snapshotPerMiB, fn)
}

func (k *guardedSink) Write(b []byte) (int, error) {
	if k.disk.stopping() {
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
	k.disk.stats.snapshots.Add(1)
	return nil
}
