// Package unixonly contains a planted bug: Windows has no flock.
package unixonly

import "syscall"

// Lock locks a file.
func Lock(fd int) error { return syscall.Flock(fd, 2) }
