package faultfs

import (
	"errors"
	"io"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const path = "/data/file"

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// create returns a disk with an open file that contains "synced".
func create(t *testing.T, hook Hook) (*Disk, vfs.File) {
	t.Helper()
	d, err := New("/data", hook)
	must(t, err)
	f, err := d.FS().Create(path, vfs.WriteCategoryUnspecified)
	must(t, err)
	dir, err := d.FS().OpenDir("/data")
	must(t, err)
	must(t, write(f, "synced"), f.Sync(), dir.Sync())
	return d, f
}

func write(f vfs.File, text string) error {
	_, err := f.Write([]byte(text))
	return err
}

func TestContents(t *testing.T) {
	for want, fault := range map[string]func(*testing.T, *Disk, vfs.File){
		"synced tail": func(t *testing.T, d *Disk, f vfs.File) {
			d.Crash(false)
			must(t, write(f, " late"), f.Sync())
		},
		"synced":      func(_ *testing.T, d *Disk, _ vfs.File) { d.Crash(true) },
		"rynced tail": func(t *testing.T, d *Disk, _ vfs.File) { must(t, d.FlipBit(path, 0)) },
		"syn": func(t *testing.T, d *Disk, _ vfs.File) {
			must(t, d.Truncate(path, 3))
			d.Crash(true)
		},
		"synced tail one": func(t *testing.T, d *Disk, f vfs.File) {
			must(t, write(f, " one"), f.Sync())
			image := d.Snapshot()
			must(t, write(f, " two"), f.Sync())
			d.Restore(image)
		},
	} {
		d, f := create(t, func(Op) (time.Duration, error) { return 0, nil })
		must(t, write(f, " tail"))
		fault(t, d, f)
		r, err := d.FS().Open(path)
		must(t, err)
		if got, err := io.ReadAll(r); err != nil || string(got) != want {
			t.Errorf("read %q, %v; want %q", got, err, want)
		}
	}
}

func TestHookDelaysAndFailsWritesUntilCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var delay time.Duration
		var failure error
		d, f := create(t, func(Op) (time.Duration, error) { return delay, failure })
		delay, failure = time.Minute, syscall.ENOSPC
		start := time.Now()
		if err := write(f, "x"); !errors.Is(err, syscall.ENOSPC) || time.Since(start) != time.Minute {
			t.Errorf("write returned %v after %v, want ENOSPC after a minute", err, time.Since(start))
		}
		time.AfterFunc(time.Second, func() { d.Crash(true) })
		start = time.Now()
		if err := f.Sync(); err != nil || time.Since(start) != time.Second {
			t.Errorf("sync returned %v after %v, want nil at the crash", err, time.Since(start))
		}
	})
}

// Without mount.nested, this test hangs.
func TestSnapshotsDuringNestedOperations(t *testing.T) {
	d, err := New("/data", func(Op) (time.Duration, error) { return 0, nil })
	must(t, err)
	var snapshots sync.WaitGroup
	defer snapshots.Wait()
	snapshots.Go(func() {
		for range 20_000 {
			d.Snapshot()
		}
	})
	for range 20_000 {
		lock, err := d.FS().Lock(path)
		must(t, err)
		reused, err := d.FS().ReuseForWrite(path, path+".next", vfs.WriteCategoryUnspecified)
		must(t, err)
		must(t, reused.Close(), lock.Close())
	}
}
