package faultfs

import (
	"io"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// mount is one process's view of a Disk. It passes every write through the disk's hook.
type mount struct {
	*vfs.MemFS
	disk     *Disk
	detached chan struct{} // closed when the process has lost the disk

	// nested keeps clones apart from the methods of MemFS that take its read lock twice. A clone that asked for the write lock in between
	// would deadlock with them.
	nested sync.Mutex
}

func (m *mount) clone(unsynced bool) *vfs.MemFS {
	m.nested.Lock()
	defer m.nested.Unlock()
	return clone(m.MemFS, unsynced)
}

func (m *mount) Lock(name string) (io.Closer, error) {
	m.nested.Lock()
	defer m.nested.Unlock()
	return m.MemFS.Lock(name)
}

// before applies the hook to a write. After the mount is detached, writes succeed at once so that the process can shut down.
func (m *mount) before(op Op) error {
	select {
	case <-m.detached:
		return nil
	default:
	}
	delay, err := m.disk.hook(op)
	if delay > 0 {
		timer := time.NewTimer(delay)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-m.detached:
			return nil
		}
	}
	return err
}

func (m *mount) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return file{f, m}, nil
}

func (m *mount) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := m.before(Grow); err != nil {
		return nil, err
	}
	return m.wrap(m.MemFS.Create(name, c))
}

func (m *mount) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return m.wrap(m.MemFS.OpenReadWrite(name, c, opts...))
}

func (m *mount) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if err := m.before(Unlink); err != nil {
		return nil, err
	}
	m.nested.Lock()
	defer m.nested.Unlock()
	return m.wrap(m.MemFS.ReuseForWrite(from, to, c))
}

func (m *mount) OpenDir(name string) (vfs.File, error) { return m.wrap(m.MemFS.OpenDir(name)) }

func (m *mount) Rename(from, to string) error {
	if err := m.before(Unlink); err != nil {
		return err
	}
	return m.MemFS.Rename(from, to)
}

func (m *mount) Remove(name string) error {
	if err := m.before(Unlink); err != nil {
		return err
	}
	return m.MemFS.Remove(name)
}

func (m *mount) GetDiskUsage(string) (vfs.DiskUsage, error) {
	free, size := m.disk.free.Load(), m.disk.size.Load()
	return vfs.DiskUsage{AvailBytes: free, TotalBytes: size, UsedBytes: size - free}, nil
}

// file is an open file of a mount.
type file struct {
	vfs.File
	mount *mount
}

func (f file) Write(p []byte) (int, error) {
	if err := f.mount.before(Grow); err != nil {
		return 0, err
	}
	return f.File.Write(p)
}

func (f file) WriteAt(p []byte, offset int64) (int, error) {
	if err := f.mount.before(Grow); err != nil {
		return 0, err
	}
	return f.File.WriteAt(p, offset)
}

func (f file) Sync() error {
	if err := f.mount.before(Sync); err != nil {
		return err
	}
	return f.File.Sync()
}

func (f file) SyncData() error { return f.Sync() }
