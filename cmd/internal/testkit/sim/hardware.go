package sim

import (
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"innkeeper/cluster/stall"
	"innkeeper/cmd/internal/testkit/damage"
	"innkeeper/cmd/internal/testkit/faultfs"
	"innkeeper/raftstore"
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
	dataDir   string        // in files; with Options.LogFiles the partition log is at the same path on the real file system
	files     *faultfs.Disk // holds the message store; nil unless Options.Persist is set
	condition atomic.Pointer[diskCondition]
	cpu       atomic.Pointer[stall.Watch] // of the current process; nil unless Options.Persist is set
	clockSkew atomic.Int64                // added to the wall clock, in nanoseconds
}

// installDisk gives the machine an empty, healthy disk for messages.
func (h *hardware) installDisk(dataDir string) (err error) {
	h.dataDir = dataDir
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
		err = &fs.PathError{Op: "write", Path: h.dataDir, Err: syscall.ENOSPC}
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

// copyDisk copies the node's whole disk. The returned function restores the copy while the node is down.
func (n *Node) copyDisk() (restore func()) {
	time.Sleep(time.Nanosecond) // fake time advances only when all goroutines are blocked, so no write is in progress
	log, messages := n.disk.Load().Clone(), n.files.Snapshot()
	saved := n.dataDir + ".copy"
	n.copyLogFiles(saved, n.dataDir)
	return func() {
		n.disk.Store(log)
		n.files.Restore(messages)
		n.copyLogFiles(n.dataDir, saved)
	}
}

func (n *Node) copyLogFiles(to, from string) {
	if !n.sim.Options.LogFiles || n.isGateway() {
		return
	}
	if err := damage.ReplaceContents(to, from); err != nil {
		n.sim.fail("cannot copy the partition log of node %d: %v", n.Index, err)
	}
}
