package archive

import (
	"errors"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Freeing space takes space: a deletion has to be committed, flushed and compacted. The archive therefore allocates a ballast file while
// the disk has room, and removes it when the disk is full.

const (
	ballastFile = "BALLAST"
	// The ballast is ballastMin plus the size of the database, which bounds the output of a compaction. It takes at most ballastMax and
	// 1/ballastShare of the disk.
	ballastMin   = 4 << 20
	ballastMax   = 256 << 20
	ballastShare = 25
	// ballastRelease is the free space below which the ballast is removed before any write has failed.
	ballastRelease = 1 << 20
)

const ballastReleased = "message store: the disk is full; released the ballast so that deletions can free space"

type ballast struct {
	bytes    atomic.Int64 // allocated by this process
	released atomic.Bool  // the disk is short of space
}

// release reports whether it has freed space.
func (b *ballast) release(opt *Options) bool {
	if b.released.Swap(true) {
		return false
	}
	b.bytes.Store(0)
	return opt.FS.Remove(opt.FS.PathJoin(opt.Dir, ballastFile)) == nil
}

// ReleaseBallast removes the ballast if free, the free space of the disk in bytes, is about to run out. That also lets the other users of
// the disk continue, such as the log that carries deletions.
func (s *Store) ReleaseBallast(free uint64) {
	if free < ballastRelease && s.ballast.release(&s.opt) {
		s.opt.Log.Warn(ballastReleased, "dir", s.opt.Dir)
	}
}

// GrowBallast adjusts the ballast to a database that has grown, unless that leaves less than keepFree bytes.
func (s *Store) GrowBallast(keepFree uint64) error {
	free, total, err := s.Free()
	if err != nil {
		return nil // the file system does not report its size
	}
	want := min(ballastMin+s.DiskBytes(), ballastMax, total/ballastShare)
	have := uint64(s.ballast.bytes.Load())
	if want <= have+have/4 || free < keepFree+want-have {
		return nil
	}
	f, err := s.opt.FS.OpenReadWrite(s.opt.FS.PathJoin(s.opt.Dir, ballastFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	s.ballast.bytes.Store(int64(want)) // also after a failure, which would only repeat itself
	s.ballast.released.Store(false)
	return errors.Join(f.Preallocate(0, int64(want)), f.Close())
}
