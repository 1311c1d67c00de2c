package events

import (
	"context"
	"errors"
	"fmt"
)

// Errors of Replay.
var (
	// ErrNotLeading says that this node does not send events now.
	ErrNotLeading = errors.New("this node is not the leader")
	// ErrNoRule says that there is no such rule. Taps have no cursor in the log to move back.
	ErrNoRule = errors.New("no such rule with the source channel.state, channel.lifecycle, channel.members or limits")
)

// RangeError says that the events that were asked for cannot be sent again.
type RangeError struct {
	From, First, Done uint64 // asked for; oldest retained; the rule has got this far
}

func (e *RangeError) Error() string {
	if e.From < e.First {
		return fmt.Sprintf("cannot replay from seq %d: the oldest retained event is %d", e.From, e.First)
	}
	return fmt.Sprintf("the rule has delivered events only up to seq %d, so there is nothing to send again from seq %d", e.Done, e.From)
}

// Replay has a rule send again all events from seq from on, under the ids they had. Requests in flight are given up, and a rule that
// waits, since its target failed or answered 410, sends at once; it can begin with the event behind its cursor. When
// it returns nil the change is committed: it outlives this node's leadership. After an error of ctx or of the log it may
// take place or not.
func (d *Dispatcher) Replay(ctx context.Context, app, id string, from uint64) error {
	s := d.sender(app, id)
	if s == nil {
		return fmt.Errorf("%w: %q of app %q", ErrNoRule, id, app)
	}
	d.mu.Lock()
	t := d.term
	d.mu.Unlock()
	if t == nil {
		return ErrNotLeading
	}
	// The cursor in the log may lag behind what was sent; what this node sent counts too.
	committed, _ := d.config.Log.Cursor(s.rule.Cursor())
	done, _ := d.config.Log.Progress(app, max(committed, s.tally.Copy().Cursor))
	floor, _, _ := d.config.Log.Read(app, done, 0)
	first, most := floor+1, done
	if now := s.tally.Copy(); now.InBackoff || now.Paused { // from the next event on there is nothing to repeat, but a wait to end
		most++
	}
	if from < first || from > most {
		return &RangeError{From: from, First: first, Done: done}
	}
	d.await(ctx, t, s)
	answer := make(chan error, 1)
	select {
	case s.replays <- replay{cursor: from - 1, done: answer}:
	case <-t.done:
		return ErrNotLeading
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
