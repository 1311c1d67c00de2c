package archive

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
)

// RemoveUnused removes the archive in a directory if it never had a message, and reports whether there is none afterwards. It keeps a
// damaged archive. The archive must not be open.
func RemoveUnused(dir string) (removed bool, err error) {
	if entries, err := os.ReadDir(dir); errors.Is(err, fs.ErrNotExist) || err == nil && len(entries) == 0 {
		return true, nil
	}
	// Nothing expires at time 0. A failed write is also returned by Close.
	s, err := Open(Options{Dir: dir, Now: func() int64 { return 0 }, Fatal: func(error) {}})
	if err != nil {
		return false, err
	}
	unused := false
	err = s.use(func(e *engine) error {
		row, _, err := e.get([]byte{rowFormat})
		unused = len(row) == 9 && row[0] == format && binary.BigEndian.Uint64(row[1:]) == 1 // the number of the next channel
		return err
	})
	unused = unused && s.Damage() == nil
	if err := errors.Join(err, s.Close()); err != nil || !unused {
		return false, err
	}
	return true, removeStore(dir)
}

// removeStore renames the directory first, because a partly removed archive would count as damaged.
func removeStore(dir string) error {
	aside := dir + ".unused"
	if err := os.RemoveAll(aside); err != nil {
		return err
	}
	if err := os.Rename(dir, aside); err != nil {
		return err
	}
	return os.RemoveAll(aside)
}
