package fsm

import "errors"

// The errors that commands and reads return, usually wrapped.
var (
	// ErrConflict means that the members or the placement changed after the change was planned. Nothing was done.
	ErrConflict = errors.New("the cluster changed after this change was planned")
	// ErrNotInitialised means that the log has no cluster ID yet.
	ErrNotInitialised = errors.New("the cluster is not initialised")
	// ErrCompacted means that events that the answer depends on are no longer retained.
	ErrCompacted = errors.New("events are no longer retained")
	// ErrAhead means that this node has not applied the requested seq yet.
	ErrAhead = errors.New("seq is ahead of this node")
	// ErrNoCursor means that there is no cursor with that name.
	ErrNoCursor = errors.New("no such cursor")
	// ErrInvalid means that an argument can never be accepted.
	ErrInvalid = errors.New("invalid")
)
