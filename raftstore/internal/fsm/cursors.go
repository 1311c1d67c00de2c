package fsm

import (
	"fmt"
	"maps"
	"slices"
)

// cursors has, for each reader, the seq up to which it has delivered all events.
type cursors map[string]uint64

// ensure returns a cursor. It creates a missing one before the first retained event.
func (c cursors) ensure(name string, first uint64) uint64 {
	seq, ok := c[name]
	if !ok {
		seq = first - 1
		c[name] = seq
	}
	return seq
}

// set advances a cursor. A lower seq is a delayed command of an earlier leader, and is ignored.
func (c cursors) set(name string, seq, last uint64) error {
	now, ok := c[name]
	if !ok {
		return fmt.Errorf("%w: %q", ErrNoCursor, name)
	}
	if seq > last {
		return fmt.Errorf("%w: cursor %q to %d, newest event is %d", ErrInvalid, name, seq, last)
	}
	c[name] = max(now, seq)
	return nil
}

// rewind moves a cursor back, so that the events after seq are delivered again. A cursor below seq does not move.
func (c cursors) rewind(name string, seq, first uint64) error {
	now, ok := c[name]
	if !ok {
		return fmt.Errorf("%w: %q", ErrNoCursor, name)
	}
	if seq < now && seq+1 < first {
		return fmt.Errorf("cursor %q back to %d: %w: first is %d", name, seq, ErrCompacted, first)
	}
	c[name] = min(now, seq)
	return nil
}

// slowest returns the minimum of all cursors and otherwise.
func (c cursors) slowest(otherwise uint64) uint64 {
	for _, seq := range c { // a minimum does not depend on the order
		otherwise = min(otherwise, seq)
	}
	return otherwise
}

// names lists the cursors in order.
func (c cursors) names() []string { return slices.Sorted(maps.Keys(c)) }
