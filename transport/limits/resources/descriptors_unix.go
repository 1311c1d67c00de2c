//go:build unix

package resources

import (
	"fmt"
	"syscall"
)

// descriptorLimit is how many descriptors this process may have open. Go raises the soft limit to the hard one when a program
// starts, and gives the old one to child processes.
func descriptorLimit() (int, error) {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil {
		return 0, fmt.Errorf("file descriptor limit: %w", err)
	}
	return int(min(l.Cur, 1<<30)), nil
}
