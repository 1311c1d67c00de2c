package archive

import "github.com/cockroachdb/pebble/v2/vfs"

// The categories of the files that the writer waits for: Pebble's write-ahead log, and the watermark.
const (
	walCategory       vfs.DiskWriteCategory = "pebble-wal"
	watermarkCategory vfs.DiskWriteCategory = "watermark"
)

// TimedFS wraps a file system so that begin is called before each operation on the write-ahead log or the watermark, and its result afterwards. Those
// operations are small, so their duration measures the disk. The duration of a commit would also include backpressure from compactions.
// A nil base is the operating system's file system.
func TimedFS(base FS, begin func() (done func())) FS {
	if base == nil {
		base = OSFS
	}
	return timedFS{base, begin}
}

type timedFS struct {
	FS
	begin func() (done func())
}

func (t timedFS) Unwrap() vfs.FS { return t.FS }

func (t timedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return t.open(category, func() (vfs.File, error) { return t.FS.Create(name, category) })
}

func (t timedFS) ReuseForWrite(oldName, newName string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return t.open(category, func() (vfs.File, error) { return t.FS.ReuseForWrite(oldName, newName, category) })
}

func (t timedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return t.open(category, func() (vfs.File, error) { return t.FS.OpenReadWrite(name, category, opts...) })
}

func (t timedFS) open(category vfs.DiskWriteCategory, open func() (vfs.File, error)) (vfs.File, error) {
	if category != walCategory && category != watermarkCategory {
		return open()
	}
	defer t.begin()()
	f, err := open()
	if err != nil {
		return nil, err
	}
	return timedFile{f, t.begin}, nil
}

// OpenDir times syncs of the directory, for which a new write-ahead log waits.
func (t timedFS) OpenDir(name string) (vfs.File, error) {
	f, err := t.FS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return timedFile{f, t.begin}, nil
}

type timedFile struct {
	vfs.File
	begin func() (done func())
}

func (f timedFile) Write(p []byte) (int, error) {
	defer f.begin()()
	return f.File.Write(p)
}

func (f timedFile) WriteAt(p []byte, offset int64) (int, error) {
	defer f.begin()()
	return f.File.WriteAt(p, offset)
}

func (f timedFile) Preallocate(offset, length int64) error {
	defer f.begin()()
	return f.File.Preallocate(offset, length)
}

func (f timedFile) Sync() error {
	defer f.begin()()
	return f.File.Sync()
}

func (f timedFile) SyncData() error {
	defer f.begin()()
	return f.File.SyncData()
}
