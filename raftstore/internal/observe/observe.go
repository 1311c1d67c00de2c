// Package observe passes the states of some tables to an observer, in the order of the log and outside the lock of the state machine.
package observe

import (
	"slices"
	"sync"

	"innkeeper/raftstore/internal/fsm"
)

// TableObserver sees every state of some tables that a node applies, including those that it replays when it starts. It misses only the
// states that a snapshot or a mirror's update skips. Its methods are called one at a time, and delay the next entries.
type TableObserver interface {
	Tables() []string
	// Restore receives the latest note that this node has stored, or nil. It is called before Observe.
	Restore(note []byte)
	// Observe receives states in the order of the log. Unless the note is nil, the node stores it before it applies further entries.
	Observe([]TableState) (note []byte)
}

// TableState is an immutable view of the observed tables.
type TableState struct {
	Tables map[string]fsm.TableView
	Level  int // the cluster's feature level
	// Changed has the keys that have changed in any of the tables since the previous state. It is incomplete if Replaced is set.
	Changed  []string
	Replaced bool
}

// Observation connects an fsm.State to a TableObserver. A nil Observation does nothing.
type Observation struct {
	observer TableObserver
	save     func(note []byte)
	versions map[string]uint64 // by table; only Capture uses it

	delivering sync.Mutex
	mu         sync.Mutex
	captured   []TableState // guarded by mu; at most one for each entry of a batch
}

// New returns nil if the observer is nil.
func New(observer TableObserver, note []byte, save func(note []byte)) *Observation {
	if observer == nil {
		return nil
	}
	observer.Restore(note)
	o := &Observation{observer: observer, save: save, versions: map[string]uint64{}}
	for _, name := range observer.Tables() {
		o.versions[name] = 0
	}
	return o
}

// Capture takes a view of the observed tables if they have changed. It does not call the observer, so the caller can hold the state's lock.
func (o *Observation) Capture(t *fsm.Tables) {
	if o == nil {
		return
	}
	var state TableState
	for name, seen := range o.versions {
		if t.Version(name) == seen {
			continue
		}
		changes := t.ChangesAfter(name, seen)
		state.Replaced = state.Replaced || !changes.Known
		state.Changed = slices.Concat(state.Changed, changes.Removed)
		for _, row := range changes.Written {
			state.Changed = append(state.Changed, row.Key)
		}
	}
	if !state.Replaced && len(state.Changed) == 0 {
		return
	}
	state.Tables, state.Level = map[string]fsm.TableView{}, t.Level().Level
	for name := range o.versions {
		state.Tables[name], o.versions[name] = t.View(name), t.Version(name)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.captured = append(o.captured, state)
}

// Deliver returns when the observer has seen all states that were captured before the call. It is safe for concurrent use.
func (o *Observation) Deliver() {
	if o == nil {
		return
	}
	o.delivering.Lock()
	defer o.delivering.Unlock()
	o.mu.Lock()
	states := o.captured
	o.captured = nil
	o.mu.Unlock()
	if len(states) == 0 {
		return
	}
	if note := o.observer.Observe(states); note != nil {
		o.save(note)
	}
}
