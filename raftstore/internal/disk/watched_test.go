package raftstore

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestWriteThatHasReturnedStopsNothing lets the watchdog ask for the node's role just after a slow write has made it the leader.
func TestWriteThatHasReturnedStopsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked, elected := make(chan struct{}), make(chan struct{})
		g := &guardedDisk{
			session: startSession(t, NewMemDisk()), timeout: time.Second, observer: idleObserver{},
			abdicated: func() bool { return false },
			leading:   func() bool { close(asked); <-elected; return true },
			stop:      func(err *FatalError) { t.Errorf("the node stopped: %v", err) },
		}
		defer g.close()
		must(t, g.watched("storing a term", 0, func() error { <-asked; return nil }))
		close(elected)
		synctest.Wait()
	})
}

type idleObserver struct{ DiskObserver }

func (idleObserver) BeginWrite() func() { return func() {} }
