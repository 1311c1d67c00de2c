package archive

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	walSuffix   = ".log"
	tableSuffix = ".sst"
	// spaceRetry is the pause after a write that failed because the disk is full.
	spaceRetry = 250 * time.Millisecond
)

func isNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// engineFS is the file system that Pebble sees. It waits for space where Pebble would treat a full disk as fatal, and it can
// suspend the recycling of WAL files.
type engineFS struct {
	FS
	opt     *Options
	closing <-chan struct{}
	ballast *ballast

	mayWait  atomic.Bool  // false while the archive is being opened
	waiting  atomic.Int32 // operations that are pausing for space
	reported atomic.Bool  // the full disk has been logged

	noRecycle atomic.Bool // a new WAL must be a new file
}

// Unwrap implements vfs.FS.
func (f *engineFS) Unwrap() vfs.FS { return f.FS }

// retry handles the result of an operation on a file, and reports whether to repeat the operation.
//
// Writes to tables are not repeated. Pebble then removes the partial table and schedules the flush or compaction again, whereas a blocked
// compaction would hold its space and prevent the compactions that free some.
func (f *engineFS) retry(name string, err error) bool {
	if !isNoSpace(err) || !f.opt.WaitForSpace {
		return false
	}
	if f.ballast.release(f.opt) {
		f.opt.Log.Warn(ballastReleased, "dir", f.opt.Dir)
		return true
	}
	if !f.reported.Swap(true) {
		f.opt.Log.Error("message store: the disk is full; writes resume when space is available", "file", name)
	}
	f.waiting.Add(1)
	defer f.waiting.Add(-1)
	table := strings.HasSuffix(name, tableSuffix)
	if f.mayWait.Load() {
		select {
		case <-time.After(spaceRetry):
			return !table
		case <-f.closing:
			if table {
				return false
			}
		}
	}
	f.opt.Fatal(fmt.Errorf("message store in %s: %w", f.opt.Dir, err))
	return false
}

// Create implements vfs.FS.
func (f *engineFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	for {
		file, err := f.FS.Create(name, category)
		if err == nil {
			f.reported.Store(f.reported.Load() && strings.HasSuffix(name, tableSuffix)) // failing flushes keep creating tables
			return &patientFile{file, f, name}, nil
		}
		if !f.retry(name, err) {
			return nil, err
		}
	}
}

// ReuseForWrite implements vfs.FS. It creates a new file if recycling is suspended, or if the old file has been removed.
func (f *engineFS) ReuseForWrite(oldName, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !f.noRecycle.Load() {
		file, err := f.FS.ReuseForWrite(oldName, name, category)
		if err == nil {
			return &patientFile{file, f, name}, nil
		}
	}
	if err := f.Remove(oldName); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return f.Create(name, category)
}

// patientFile continues a write that was cut short by a full disk. A failed sync is never repeated, because the kernel may have dropped
// the data.
type patientFile struct {
	vfs.File
	fs   *engineFS
	name string
}

func (f *patientFile) Write(b []byte) (written int, err error) {
	for {
		n, err := f.File.Write(b[written:])
		if written += n; err == nil || !f.fs.retry(f.name, err) {
			return written, err
		}
	}
}

// Preallocate does nothing while space is short, so that a new WAL does not take all that the ballast has freed.
func (f *patientFile) Preallocate(offset, length int64) error {
	if f.fs.ballast.released.Load() {
		return nil
	}
	return f.File.Preallocate(offset, length)
}

// listFiles returns the sorted paths of the files in dir that have a suffix.
func listFiles(files FS, dir, suffix string) (paths []string, err error) {
	names, err := files.List(dir)
	for _, name := range names {
		if strings.HasSuffix(name, suffix) {
			paths = append(paths, files.PathJoin(dir, name))
		}
	}
	slices.Sort(paths)
	return paths, err
}

func readFile(files FS, path string) ([]byte, error) {
	f, err := files.Open(path)
	if err != nil {
		return nil, err
	}
	b, err := io.ReadAll(f)
	return b, errors.Join(err, f.Close())
}

func syncDir(files FS, dir string) error {
	d, err := files.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
