// Package turn processes a message to completion on the goroutine that read it, as an event loop does in one turn.
//
// On its way through a node a message passes several queues: the mailbox of its channel's actor, the shards of the client hub, and the links to
// other nodes. Each queue has goroutines of its own, which work in parallel and batch writes under load. For a single message that costs more
// than it gains: each handoff wakes another thread, which finds nothing else to do. During a turn, an item that is alone in its queue stays
// there until the goroutine that read the message has finished with its input; then that goroutine processes the queues itself.
//
// # Types, in reading order
//
//   - [Turns] are the turns of one node.
//   - [Part] is a component with a queue.
//
// # Guarantees
//
// An item for which Soon returned true is processed at the end of a turn, or handed to the component's own goroutine when the last turn ends:
// it is never forgotten. Other goroutines may wait for the end of a turn, so turns are short and never block. A component leaves items that
// take long to its own goroutine.
package turn

import (
	"fmt"
	"runtime/debug"
	"sync/atomic"
)

// Part is a component with a queue and a goroutine of its own.
type Part interface {
	// Run processes items that were left for a turn, on the caller's goroutine. It returns false if there were none.
	Run() bool
	// Wake hands items that were left for a turn to the component's own goroutine.
	Wake()
}

// Turns coordinates the turns of a node. With a nil *Turns, components use their own goroutines only.
type Turns struct {
	parts  atomic.Pointer[[]Part]
	inside atomic.Int32
	held   atomic.Int32
}

// Join adds a component. Calls must not overlap.
func (t *Turns) Join(p Part) {
	if t == nil {
		return
	}
	var parts []Part
	if old := t.parts.Load(); old != nil {
		parts = append(parts, *old...)
	}
	parts = append(parts, p)
	t.parts.Store(&parts)
}

// Soon reports whether a turn will process the item that the caller has just queued, so that no goroutine need be woken. Call it after queueing
// the item, in the same critical section: Run and Wake must take the same lock.
func (t *Turns) Soon() bool { return t != nil && t.inside.Load() > 0 && t.held.Load() == 0 }

// Hold makes components use their own goroutines until Resume is called. It is for work that holds locks for long, which turns may wait for.
func (t *Turns) Hold() {
	if t != nil {
		t.held.Add(1)
		t.wake()
	}
}

// Resume ends the effect of Hold.
func (t *Turns) Resume() {
	if t != nil {
		t.held.Add(-1)
	}
}

// Begin starts a turn. The caller must not block until it calls End.
func (t *Turns) Begin() {
	if t != nil {
		t.inside.Add(1)
	}
}

// maxRounds limits how often a turn looks at all components. A message passes the hub, its channel, the hub again, and a link.
const maxRounds = 4

// End processes the items that were left for the turn. The caller must not hold locks.
func (t *Turns) End() {
	if t == nil {
		return
	}
	defer exitOnPanic()
	parts := t.all()
	for range maxRounds {
		some := false
		for _, p := range parts {
			some = p.Run() || some
		}
		if !some {
			break
		}
	}
	if t.inside.Add(-1) > 0 {
		return // the last turn to end wakes the components
	}
	t.wake()
}

// exitOnPanic ends the process as a panic on a component's own goroutine would. A caller that recovers, as net/http does, would leave the
// component busy forever.
func exitOnPanic() {
	if cause := recover(); cause != nil {
		go panic(fmt.Sprintf("%v\n\n%s", cause, debug.Stack()))
		select {}
	}
}

func (t *Turns) wake() {
	for _, p := range t.all() {
		p.Wake()
	}
}

func (t *Turns) all() []Part {
	if p := t.parts.Load(); p != nil {
		return *p
	}
	return nil
}
