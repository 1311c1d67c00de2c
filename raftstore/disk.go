package raftstore

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/raftstore/internal/disk"
)

// This file is the public face of package disk. Disk, MemDisk and Write are part of the released Go API, so they are defined here and
// do not expose a disk's sessions.

// Disk stores a node's log, in a data directory (OpenDir) or in memory (NewMemDisk). One Store at a time uses it. After that Store is
// closed or killed, the next one finds what was synced.
type Disk interface {
	// NodeID returns the ID that the node received when the disk was new.
	NodeID() string
	// ClusterID returns the ID of the node's cluster, or "" if it has none. It is available before the log has been read.
	ClusterID() string
	// Close releases a disk that no Store uses. A Store releases its disk itself.
	Close() error

	storage() disk.Disk
}

type dataDir struct{ disk.Disk }

func (d dataDir) storage() disk.Disk { return d.Disk }

// OpenDir opens or creates a data directory, and locks it until it is closed: a second process gets ErrInUse. Damaged Raft state is
// discarded where that is safe (see DiscardDamaged). An unfinished restore is ErrRestoring. Other errors are a TruncatedError, a
// CorruptError or those of the operating system.
func OpenDir(path string) (Disk, error) {
	d, err := disk.OpenDir(path)
	if err != nil {
		return nil, err
	}
	return dataDir{d}, nil
}

// DiscardDamaged handles an error of Open or Config.OnFatal, after the Store has been closed. If the error is damage and the other voters
// form a quorum, it sets the Raft state aside and returns nil. The next Store on the disk keeps the node id, receives the log from
// the leader, and does not vote until then. In every other case it returns an error that wraps cause.
func DiscardDamaged(d Disk, cause error) error {
	fatal, stopped := errors.AsType[*FatalError](cause)
	foundWhileRunning := stopped && fatal.Kind == FatalCorrupt
	if !disk.IsDamage(cause) && !foundWhileRunning {
		return cause
	}
	return disk.DiscardDamaged(d.storage(), cause)
}

// These types are documented in package disk.
type (
	TruncatedError = disk.TruncatedError
	CorruptError   = disk.CorruptError
	RepairOptions  = disk.RepairOptions
	Repaired       = disk.Repaired
	RecoverOptions = disk.RecoverOptions
	Recovered      = disk.Recovered
	Unused         = disk.Unused
	Torn           = disk.Torn
)

// IsNew reports whether OpenDir would create a new node. Like the following functions, it is documented in package disk.
func IsNew(path string) bool { return disk.IsNew(path) }

// Restrict removes other users' access to a node's files.
func Restrict(path string) error { return disk.Restrict(path) }

// Repair makes the damaged data directory of a stopped node usable again.
func Repair(path string, o RepairOptions) (Repaired, error) { return disk.Repair(path, o) }

// Recover turns a stopped node into the only voter of a new cluster.
func Recover(path string, o RecoverOptions) (Recovered, error) { return disk.Recover(path, o) }

// ResetUnused empties the Raft state of a stopped node that was never used.
func ResetUnused(path string, approve func(Unused) bool) (done bool, err error) {
	return disk.ResetUnused(path, approve)
}

// ReadTables reads tables from the data directory of a stopped node.
func ReadTables(path string, names ...string) (node string, rows map[string][]Row, err error) {
	return disk.ReadTables(path, names...)
}

// Write tells a MemDisk's hook what is about to be written.
type Write struct {
	Op    string // "log", "delete", "stable" or "snapshot"
	Bytes int
	Data  [][]byte // the commands, of "log"
}

// MemDisk is a Disk in memory for simulations. It outlives the Stores that use it: what a write had made of it when it
// returned is there for the next one, and a write that was still under way at Kill is lost.
type MemDisk struct{ memory *disk.Memory }

// NewMemDisk returns an empty disk with a new node ID.
func NewMemDisk() *MemDisk { return &MemDisk{disk.NewMemory()} }

func (d *MemDisk) storage() disk.Disk { return d.memory }

// NodeID implements Disk.
func (d *MemDisk) NodeID() string { return d.memory.NodeID() }

// ClusterID implements Disk.
func (d *MemDisk) ClusterID() string { return d.memory.ClusterID() }

// Close does nothing, so the disk can be used again.
func (d *MemDisk) Close() error { return nil }

// SetNodeID replaces the drawn id, for simulations that must repeat. Call it before the disk is used.
func (d *MemDisk) SetNodeID(id string) { d.memory.SetNodeID(id) }

// Kill cuts the power: writes under way are lost, later ones of the Store that uses the disk now fail. The disk may be
// used by a new Store immediately.
func (d *MemDisk) Kill() { d.memory.Kill() }

// Clone copies the disk as it is synced now, under the same node id: what a copy of the data dir would be.
func (d *MemDisk) Clone() *MemDisk { return &MemDisk{d.memory.Clone()} }

// OnWrite installs a hook that is asked before each write: the write takes the delay, and fails if err is not nil
// (the node then stops, as it would on a real disk); unless err is a *Torn nothing of it is there later. nil removes the
// hook. It is called from any goroutine.
func (d *MemDisk) OnWrite(hook func(Write) (delay time.Duration, err error)) {
	if hook == nil {
		d.memory.OnWrite(nil)
		return
	}
	d.memory.OnWrite(func(w disk.Write) (time.Duration, error) { return hook(Write(w)) })
}

// OnWritten installs a hook that is called for each write once it is on the disk. nil removes it. The hook is called from any
// goroutine.
func (d *MemDisk) OnWritten(hook func(Write)) {
	if hook == nil {
		d.memory.OnWritten(nil)
		return
	}
	d.memory.OnWritten(func(w disk.Write) { hook(Write(w)) })
}

// OpenLog gives package raftstoretest the log of a stopped node, until done is called.
func OpenLog(d Disk) (logs raft.LogStore, stable raft.StableStore, done func() error, err error) {
	s, err := d.storage().Start()
	return s, s, func() error { return s.Close() }, err
}
