// Package durable makes changes to the file system survive a power failure.
package durable

import (
	"errors"
	"os"
	"runtime"
)

// SyncDir makes the names in a directory durable. It does nothing on Windows, which cannot sync directories.
func SyncDir(path string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
