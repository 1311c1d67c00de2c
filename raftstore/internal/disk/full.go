package disk

import (
	"errors"
	"io/fs"
	"syscall"
	"time"
)

const (
	// spaceRetry is the interval between attempts of a write that found the disk full.
	spaceRetry = 500 * time.Millisecond
	// spaceRetries is how often it is repeated unless the node abdicates. Then it fails, and the store stops.
	spaceRetries = 6
)

// isNoSpace reports whether a write call found the disk full. Such a transaction was rolled back and can be repeated. The same is not
// true after a failed sync, which bbolt reports as a bare errno.
func isNoSpace(err error) bool {
	path, ok := errors.AsType[*fs.PathError](err)
	return ok && path.Op != "sync" && (errors.Is(path, syscall.ENOSPC) || errors.Is(path, syscall.EDQUOT))
}

// retryWhileFull runs a transaction, and repeats it while the disk is full and the cluster can continue without this node. To Raft
// and to the watchdog that is a write that takes long.
func (g *Guard) retryWhileFull(transaction func() error) error {
	err := transaction()
	if !isNoSpace(err) || !g.node.Dispensable() {
		return err
	}
	defer g.observer.BeginSpaceWait()()
	retry := time.NewTicker(spaceRetry)
	defer retry.Stop()
	for retries := 0; isNoSpace(err) && (retries < spaceRetries || g.node.Abdicated()); retries++ {
		select {
		case <-retry.C:
			err = transaction()
		case <-g.closing:
			return err
		}
	}
	return err
}
