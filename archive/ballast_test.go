package archive

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// smallDisk has a capacity, which preallocated space counts against.
type smallDisk struct {
	FS
	capacity  atomic.Int64
	allocated sync.Map // path → bytes
}

func (d *smallDisk) size(path string) int64 {
	info, err := d.Stat(path)
	if err != nil {
		return 0
	}
	allocated, _ := d.allocated.LoadOrStore(path, int64(0))
	return max(info.Size(), allocated.(int64))
}

func (d *smallDisk) free() int64 {
	free := d.capacity.Load()
	paths, _ := listFiles(d.FS, testDir, "")
	for _, path := range paths {
		free -= d.size(path)
	}
	return max(free, 0)
}

func (d *smallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: uint64(d.free()), TotalBytes: 1 << 30}, nil
}

func (d *smallDisk) Create(path string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := d.FS.Create(path, c)
	return &smallFile{f, d, path}, err
}

func (d *smallDisk) OpenReadWrite(path string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(path, c, opts...)
	return &smallFile{f, d, path}, err
}

type smallFile struct {
	vfs.File
	disk *smallDisk
	path string
}

// Preallocate takes what is left if that is not enough, as ext4 does.
func (f *smallFile) Preallocate(offset, length int64) error {
	f.disk.allocated.Store(f.path, min(offset+length, f.disk.size(f.path)+f.disk.free()))
	return nil
}

func (f *smallFile) Write(b []byte) (int, error) {
	if info, err := f.Stat(); err == nil && info.Size()+int64(len(b)) > f.disk.size(f.path)+f.disk.free() {
		return 0, syscall.ENOSPC
	}
	return f.File.Write(b)
}

func TestDeletionFreesACompletelyFullDisk(t *testing.T) {
	for _, withBallast := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			disk := &smallDisk{FS: vfs.NewMem()}
			disk.capacity.Store(1 << 30)
			s, err := Open(Options{Dir: testDir, FS: disk, WaitForSpace: true})
			must(t, err)
			defer s.Close()
			for c := range 4 {
				fillChannel(t, s, c, 1, 100, 4000, Keep{})
			}
			must(t, s.Purge(t.Context()))
			if withBallast {
				must(t, s.GrowBallast(0))
			}
			disk.capacity.Add(-disk.free())
			defer time.Sleep(2 * time.Minute) // until space is back, because closing on a full disk is fatal
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			time.AfterFunc(time.Minute+time.Second, func() { disk.capacity.Store(1 << 30) }) // ends a write that waits
			must(t, s.Erase(channelNo(1), nil), s.Erase(channelNo(2), nil))
			if err = s.Sync(ctx); err == nil {
				err = s.Purge(ctx)
			}
			if freed := err == nil && len(filesContaining(t, disk, payload(1, 50, 32))) == 0; freed != withBallast {
				t.Errorf("with ballast %v: %v", withBallast, err)
			}
		})
	}
}
