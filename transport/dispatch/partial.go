package dispatch

import (
	"errors"
	"slices"

	"innkeeper/transport/dispatch/target"
)

// partialError is the failure of a request of which the target has accepted a part.
type partialError struct {
	error
	accepted []bool
}

func (e *partialError) Unwrap() error { return e.error }

// Accepted reports for each event of a failed request whether the target has accepted it. The accepted events of a channel precede its
// others. Accepted returns nil unless there are both kinds.
func Accepted(err error) []bool {
	if e, ok := errors.AsType[*partialError](err); ok {
		return e.accepted
	}
	return nil
}

// withAccepted adds the results of the records to an error. A record that follows a refused one of its channel must be sent again.
func withAccepted(err error, records []target.Record) error {
	accepted, blocked := make([]bool, len(records)), map[string]bool{}
	for i := range records {
		r := &records[i]
		accepted[i] = r.Accepted && !blocked[r.Channel]
		blocked[r.Channel] = !accepted[i]
	}
	if !slices.Contains(accepted, true) || !slices.Contains(accepted, false) {
		return err
	}
	return &partialError{err, accepted}
}
