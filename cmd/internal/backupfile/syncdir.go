package backupfile

import "os"

// SyncDir makes the name of a new backup durable. It ignores errors, because Windows and some network file systems cannot sync directories.
func SyncDir(dir string) {
	if f, err := os.Open(dir); err == nil {
		f.Sync()
		f.Close()
	}
}
