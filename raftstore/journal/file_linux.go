package journal

import (
	"io/fs"
	"syscall"
)

// Sync does not write the file's modification time, which would take a commit of the file system's own journal.
func (f osFile) Sync() error {
	for {
		switch err := syscall.Fdatasync(int(f.Fd())); err {
		case nil:
			return nil
		case syscall.EINTR:
		default:
			return &fs.PathError{Op: "sync", Path: f.Name(), Err: err}
		}
	}
}
