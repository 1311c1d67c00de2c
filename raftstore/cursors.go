package raftstore

import (
	"context"

	"innkeeper/raftstore/internal/fsm"
)

// Cursor returns the cursor with a name.
func (e *Events) Cursor(name string) (seq uint64, ok bool) {
	m := e.store.machine
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state.Events().Cursor(name)
}

// Cursors returns all cursors by name.
func (e *Events) Cursors() map[string]uint64 {
	return locked(e.store, func(s *fsm.State) map[string]uint64 { return s.Events().Cursors() })
}

// EnsureCursor returns a cursor. It creates a missing one before the first retained event. Leader only.
func (e *Events) EnsureCursor(ctx context.Context, name string) (uint64, error) {
	r, err := e.store.apply(ctx, fsm.EncodeEnsureCursor(name))
	if err != nil {
		return 0, e.store.op("ensure cursor", err)
	}
	seq, _ := r.(uint64)
	return seq, nil
}

// SetCursor records that a reader has delivered all events up to seq. A lower seq has no effect. It fails with ErrNoCursor if the
// cursor does not exist. Leader only.
func (e *Events) SetCursor(ctx context.Context, name string, seq uint64) error {
	_, err := e.store.apply(ctx, fsm.EncodeSetCursor(name, seq))
	return e.store.op("set cursor", err)
}

// RewindCursor moves a cursor back to seq, so that the later events are delivered again. A cursor below seq does not move. It fails with
// ErrCompacted if those events are no longer retained, and with ErrNoCursor if the cursor does not exist. Leader only.
func (e *Events) RewindCursor(ctx context.Context, name string, seq uint64) error {
	seq = locked(e.store, func(s *fsm.State) uint64 { return s.Events().RewindTarget(name, seq) })
	_, err := e.store.apply(ctx, fsm.EncodeRewindCursor(name, seq))
	return e.store.op("rewind cursor", err)
}

// DropCursor deletes a cursor, so that events are no longer retained for it. Leader only.
func (e *Events) DropCursor(ctx context.Context, name string) error {
	_, err := e.store.apply(ctx, fsm.EncodeDropCursor(name))
	return e.store.op("drop cursor", err)
}

// SweepBelow returns the seq below which the cursors of idle rules should be advanced. It is 0 once events are retained per app. Before,
// a cursor below the shared log of an old state would get a false gap.
func (e *Events) SweepBelow() uint64 {
	return locked(e.store, func(s *fsm.State) uint64 { return s.Events().SweepBelow() })
}
