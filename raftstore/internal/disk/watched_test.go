package disk

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestWriteThatHasReturnedStopsNothing lets the watchdog ask for the node's role just after a slow write has made it the leader.
func TestWriteThatHasReturnedStopsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked, elected := make(chan struct{}), make(chan struct{})
		g := NewGuard(startSession(t, NewMemory()), electedNode{t: t, asked: asked, elected: elected}, idleObserver{}, time.Second, nil)
		defer g.Close()
		must(t, g.watched("storing a term", 0, func() error { <-asked; return nil }))
		close(elected)
		synctest.Wait()
	})
}

type idleObserver struct{ Observer }

func (idleObserver) BeginWrite() func() { return func() {} }

// electedNode becomes the leader while the watchdog asks for its role.
type electedNode struct {
	Node
	t              *testing.T
	asked, elected chan struct{}
}

func (electedNode) Abdicated() bool        { return false }
func (n electedNode) Leading() bool        { close(n.asked); <-n.elected; return true }
func (n electedNode) DiskFailed(err error) { n.t.Errorf("the node stopped: %v", err) }
