package events

import (
	"context"

	"innkeeper/transport/dispatch"
)

// begin is where a pass begins.
type begin struct {
	after uint64 // behind this seq, where there is no cursor
	gap   uint64 // and not before the sink was told of a gap from here to after; 0: of none
	moved bool   // somebody moved the cursor back and wants all that is behind it, after the gap if there is one

	flying  bool // requests of before may still be worked on
	current bool // the local copy of the cursor is up to date, so the log need not confirm it

	// These are set when a pass has ended because it was idle.
	changed <-chan struct{} // closed when the app has new events
	overlap overlap         // of that pass
	awaited bool            // a command is about to arrive
}

// anew is the beginning of a rule.
func (s *sender) anew() begin { return begin{after: s.rule.After, gap: s.rule.GapFrom} }

// place finds the cursor, making one if there is none (then it is fresh), and the gap that the sink has to be told of before anything else, whose
// To is 0 when there is none.
//
// While a gap is owed, the cursor stands one event before its end. So whoever leads next knows, and knows too when it was told.
func (s *sender) place(ctx context.Context, from begin) (cursor uint64, fresh bool, missed dispatch.Event, err error) {
	name, log := s.rule.Cursor(), s.config.Log
	after := from.after
	if from.gap > 0 {
		after--
	}
	cursor, there := log.Cursor(name)
	err = insist(ctx, s.config, "ensure cursor", func(ctx context.Context) (err error) {
		if there && from.current {
			return nil
		}
		cursor, err = log.EnsureCursor(ctx, name)
		if err == nil && !there && after > cursor {
			if err = log.SetCursor(ctx, name, after); err == nil {
				cursor = after
			}
		}
		return err
	})
	switch {
	case err != nil:
	case from.gap > 0 && (!there || cursor == after || from.moved):
		missed = log.Gap(from.gap, max(from.after, cursor))
	case !there && 0 < after && after < cursor: // the log gave up events before there was a cursor
		if position, _ := log.Progress(s.rule.App, after); position < cursor {
			missed = log.Gap(after+1, cursor)
		}
	}
	return cursor, !there, missed, err
}
