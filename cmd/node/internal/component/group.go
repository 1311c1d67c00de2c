package component

import (
	"context"
	"errors"
	"slices"
	"sync"
)

// Group owns the goroutines and resources of one boot. The zero value is ready. Its methods must not be called concurrently.
type Group struct {
	pending []func(context.Context)
	closers []func() error

	ctx     context.Context // nil until Start
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// Go runs each task in its own goroutine, from Start on. A task must return when its context ends.
func (g *Group) Go(tasks ...func(context.Context)) {
	if g.ctx == nil {
		g.pending = append(g.pending, tasks...)
		return
	}
	for _, task := range tasks {
		g.running.Go(func() { task(g.ctx) })
	}
}

// Defer registers a function for Close.
func (g *Group) Defer(release func()) {
	g.DeferErr(func() error { release(); return nil })
}

// DeferErr is Defer for a function that can fail.
func (g *Group) DeferErr(release func() error) { g.closers = append(g.closers, release) }

// Start starts the tasks.
func (g *Group) Start() {
	g.ctx, g.cancel = context.WithCancel(context.Background())
	g.Go(g.pending...)
	g.pending = nil
}

// Close cancels the tasks and waits for them. It then calls the deferred functions in reverse order, and returns their errors. If Start
// was not called, no task ever runs.
func (g *Group) Close() (err error) {
	if g.cancel != nil {
		g.cancel()
	}
	g.running.Wait()
	for _, release := range slices.Backward(g.closers) {
		err = errors.Join(err, release())
	}
	return err
}
