package faultfs

import "github.com/cockroachdb/pebble/v2/vfs"

// Spacious returns the machine's file system, which reports an empty disk of Capacity bytes. A node rejects stored messages when its disk is
// almost full, and a test's result must not depend on that.
func Spacious() vfs.FS { return spacious{vfs.Default} }

type spacious struct{ vfs.FS }

func (spacious) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: Capacity, TotalBytes: Capacity}, nil
}
