package archive

import "github.com/cockroachdb/pebble/v2/vfs"

// Space returns the free and the total bytes of a directory's volume, without an open store. A nil fs is the machine's.
func Space(fs FS, dir string) (free, total uint64, err error) {
	if fs == nil {
		fs = vfs.Default
	}
	u, err := fs.GetDiskUsage(dir)
	return u.AvailBytes, u.TotalBytes, err
}
