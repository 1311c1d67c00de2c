// Package faultfs is an in-memory disk for the message store of a simulated node. Its writes can be delayed or failed, it
// loses unsynced data in a power failure, and its files can be copied, damaged and truncated.
package faultfs

import (
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Capacity is the size that a new Disk reports.
const Capacity = 1 << 30

// Op is a kind of write.
type Op uint8

// The kinds of write.
const (
	Grow   Op = iota // creates a file or writes to one, so it needs free space
	Sync             // flushes a file or a directory
	Unlink           // removes or renames a file, which also works on a full disk
)

// Hook decides how long a write takes and whether it fails. It is called from any goroutine.
type Hook func(Op) (delay time.Duration, err error)

// Disk outlives the processes that use it. All methods are safe for concurrent use.
type Disk struct {
	hook       Hook
	free, size atomic.Uint64

	mu      sync.Mutex
	mounted *mount
}

// New returns an empty disk that has the directory dir.
func New(dir string, hook Hook) (*Disk, error) {
	mem := vfs.NewCrashableMem()
	if err := mem.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	d := &Disk{hook: hook}
	d.free.Store(Capacity)
	d.size.Store(Capacity)
	d.attach(clone(mem, true))
	return d, nil
}

// clone copies a file system, with or without the data that has not been synced.
func clone(mem *vfs.MemFS, unsynced bool) *vfs.MemFS {
	if !unsynced {
		return mem.CrashClone(vfs.CrashCloneCfg{})
	}
	return mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(0, 0))})
}

// attach replaces the contents of the disk. The previous process continues on the old contents, which nobody reads again,
// and its delayed writes return.
func (d *Disk) attach(mem *vfs.MemFS) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mounted != nil {
		close(d.mounted.detached)
	}
	d.mounted = &mount{MemFS: mem, disk: d, detached: make(chan struct{})}
}

func (d *Disk) current() *mount {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mounted
}

// FS returns the file system for a process. Its writes reach the disk until the next Crash or Restore.
func (d *Disk) FS() vfs.FS { return d.current() }

// SetFree sets the free space that the disk reports. Writes fail only if the hook fails them.
func (d *Disk) SetFree(bytes uint64) { d.free.Store(bytes) }

// SetSize sets the size that the disk reports. Call SetFree first if the disk becomes smaller than its free space.
func (d *Disk) SetSize(bytes uint64) { d.size.Store(bytes) }

// Crash disconnects the current process from the disk. A power loss also discards everything that was not synced.
func (d *Disk) Crash(powerLoss bool) { d.attach(d.current().clone(!powerLoss)) }

// Image is a point-in-time copy of a disk.
type Image struct{ mem *vfs.MemFS }

// Snapshot copies the synced contents, as a snapshot of a block device does.
func (d *Disk) Snapshot() Image { return Image{d.current().clone(false)} }

// Restore replaces the contents with an image.
func (d *Disk) Restore(i Image) { d.attach(clone(i.mem, false)) }

// Sizes returns the size of each regular file in dir, by path.
func (d *Disk) Sizes(dir string) (map[string]int64, error) {
	mem := d.current().MemFS
	names, err := mem.List(dir)
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, name := range names {
		path := mem.PathJoin(dir, name)
		if info, err := mem.Stat(path); err == nil && !info.IsDir() { // a running process may have removed the file
			sizes[path] = info.Size()
		}
	}
	return sizes, nil
}

// FlipBit inverts one bit of the byte at offset. A process that has the file open reads the damaged byte.
func (d *Disk) FlipBit(path string, offset int64) error {
	f, err := d.current().MemFS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	var b [1]byte
	if _, err = f.ReadAt(b[:], offset); err == nil {
		b[0] ^= 1 << (offset % 8)
		_, err = f.WriteAt(b[:], offset)
	}
	return errors.Join(err, f.Sync(), f.Close())
}

// Truncate shortens a file to size bytes. No process may be using the disk.
func (d *Disk) Truncate(path string, size int64) error {
	mem := d.current().MemFS
	old, err := mem.Open(path)
	if err != nil {
		return err
	}
	defer old.Close()
	f, err := mem.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = io.CopyN(f, old, size)
	if err = errors.Join(err, f.Close()); err == nil {
		d.Crash(false) // makes the new file and its directory entry durable
	}
	return err
}
