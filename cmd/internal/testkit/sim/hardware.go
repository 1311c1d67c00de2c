package sim

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"innkeeper/cmd/internal/testkit/faultfs"
	"innkeeper/raftstore"
)

// Paths on the disk of a node that stores messages.
const (
	dataDir     = "/data"
	messagesDir = dataDir + "/messages"
)

// diskCondition is what is wrong with a node's disk. It applies to the partition log and the message store alike. The zero
// value is a healthy disk.
type diskCondition struct {
	syncDelay time.Duration // added to every sync
	hungUntil time.Time     // no write returns before this time
	full      bool          // writes that need space fail with ENOSPC
}

// hardware is the part of a machine that node faults act on, apart from the partition log.
type hardware struct {
	files     *faultfs.Disk // holds the message store; nil unless Options.Persist is set
	condition atomic.Pointer[diskCondition]
	clockSkew atomic.Int64 // added to the wall clock, in nanoseconds
}

// installDisk gives the machine an empty, healthy disk for messages.
func (h *hardware) installDisk() (err error) {
	h.condition.Store(&diskCondition{})
	h.files, err = faultfs.New(dataDir, h.beforeWrite)
	return err
}

// beforeWrite implements faultfs.Hook.
func (h *hardware) beforeWrite(op faultfs.Op) (delay time.Duration, err error) {
	c := h.condition.Load()
	if op == faultfs.Sync {
		delay = c.syncDelay
	}
	if op == faultfs.Grow && c.full {
		err = &fs.PathError{Op: "write", Path: dataDir, Err: syscall.ENOSPC}
	}
	return max(delay, time.Until(c.hungUntil)), err
}

// beforeLogWrite is the hook of the partition log's disk, where each operation is a write followed by a sync.
func (h *hardware) beforeLogWrite(raftstore.Write) (time.Duration, error) {
	delay, _ := h.beforeWrite(faultfs.Sync)
	_, err := h.beforeWrite(faultfs.Grow)
	return delay, err
}

func (h *hardware) wallSkew() time.Duration { return time.Duration(h.clockSkew.Load()) }

// diskImage is a copy of a node's whole disk.
type diskImage struct {
	log      *raftstore.MemDisk
	messages faultfs.Image
}

func (n *Node) copyDisk() diskImage {
	return diskImage{n.disk.Load().Clone(), n.files.Snapshot()}
}

// restoreDisk replaces the disk of a stopped node with a copy.
func (n *Node) restoreDisk(image diskImage) {
	n.disk.Store(image.log)
	n.files.Restore(image.messages)
}
