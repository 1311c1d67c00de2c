package runner

import (
	"context"
	"sync"
	"time"
)

// Group owns goroutines that end together. Unlike with a sync.WaitGroup, Go may be called at any time.
type Group struct {
	Ctx    context.Context
	Cancel context.CancelFunc

	mu      sync.Mutex // orders Go before Wait
	running sync.WaitGroup
}

// NewGroup returns a group that runs until Cancel is called.
func NewGroup() *Group {
	g := &Group{}
	g.Ctx, g.Cancel = context.WithCancel(context.Background())
	return g
}

// Go runs f in a new goroutine. It returns false, without running f, if the group has been canceled.
func (g *Group) Go(f func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.Ctx.Err() != nil {
		return false
	}
	g.running.Go(f)
	return true
}

// Close cancels the group and waits for its goroutines.
func (g *Group) Close() {
	g.mu.Lock()
	g.Cancel()
	g.mu.Unlock()
	g.running.Wait()
}

// Sleep waits, and returns false if ctx ends first.
func Sleep(ctx context.Context, wait time.Duration) bool {
	select {
	case <-time.After(wait):
		return true
	case <-ctx.Done():
		return false
	}
}
