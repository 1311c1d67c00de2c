//go:build unix

package disk

import (
	"errors"
	"os"
	"syscall"
)

// tryLock takes an exclusive lock that lasts until f is closed. It returns false without an error if the file is already locked.
func tryLock(f *os.File) (bool, error) {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return false, nil
	}
	return err == nil, err
}

// unlock releases a lock that a memory mapping of f would keep after f is closed.
func unlock(f *os.File) { syscall.Flock(int(f.Fd()), syscall.LOCK_UN) }
