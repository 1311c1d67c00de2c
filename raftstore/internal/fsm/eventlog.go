package fsm

import "maps"

// EventLog holds the retained events and the cursors of their readers.
type EventLog struct {
	shared   sharedLog // the newest events of all apps
	fold     fold      // what cursors still need of older events, until backlogs are active
	backlogs backlogs  // the same for each app, from feature level 5
	cursors  cursors
	rewound  map[string]uint64 // the earlier position of each cursor that was moved back and has not reached it again
	reach    uint64            // CursorReach, or less in tests
	laggard  string            // a cache of hasCursorBelow; it affects no result
}

func newEventLog() EventLog {
	return EventLog{shared: sharedLog{first: 1}, cursors: cursors{}, rewound: map[string]uint64{}, reach: CursorReach}
}

// LastSeq returns the seq of the newest event.
func (l *EventLog) LastSeq() uint64 { return l.shared.last }

// PerApp reports whether events are retained per app.
func (l *EventLog) PerApp() bool { return l.backlogs.active }

// Cursor returns the cursor with a name.
func (l *EventLog) Cursor(name string) (seq uint64, ok bool) {
	seq, ok = l.cursors[name]
	return seq, ok
}

// Cursors returns a copy of all cursors.
func (l *EventLog) Cursors() map[string]uint64 { return maps.Clone(l.cursors) }

// RewindTarget returns the seq that a command must name to move a cursor back to seq. Until events are retained per app, the replicated
// state does not record that an app had no events in a trimmed range, so the command has to skip that range.
func (l *EventLog) RewindTarget(name string, seq uint64) uint64 {
	if !l.backlogs.active && seq >= l.floor(appOfCursor(name)) {
		return max(seq, l.shared.first-1)
	}
	return seq
}

// trim removes the events up to seq from the shared log. A new leader may propose an older command before it has applied the first
// cmdSpill, so those spill too once backlogs are active.
func (l *EventLog) trim(cmd command, seq uint64) {
	switch {
	case cmd == cmdSpill || l.backlogs.active:
		l.spill(seq)
	case cmd == cmdFold:
		l.foldUpTo(seq)
	default:
		l.shared.trim(min(seq, l.cursors.slowest(l.shared.last)))
	}
}

func (l *EventLog) cursor(cmd command, c cursorChange) any {
	switch cmd {
	case cmdCursorEnsure:
		l.backlogs.addCursor(c.name)
		return l.cursors.ensure(c.name, l.shared.first)
	case cmdCursorSet:
		if err := l.cursors.set(c.name, c.seq, l.shared.last); err != nil {
			return err
		}
		if l.cursors[c.name] >= l.rewound[c.name] {
			delete(l.rewound, c.name)
		}
		l.pruneFold()
		l.release(appOfCursor(c.name))
	case cmdCursorRewind:
		before, first := l.cursors[c.name], l.shared.first
		if l.backlogs.active {
			first = l.backlogs.floor(appOfCursor(c.name)) + 1
		}
		if err := l.cursors.rewind(c.name, c.seq, first); err != nil {
			return err
		}
		if l.cursors[c.name] < before {
			l.rewound[c.name] = max(before, l.rewound[c.name])
		}
	case cmdCursorDrop:
		delete(l.cursors, c.name)
		l.backlogs.removeCursor(c.name)
		delete(l.rewound, c.name)
		l.pruneFold()
		l.release(appOfCursor(c.name))
	}
	return nil
}
