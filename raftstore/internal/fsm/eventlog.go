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

// Cursor returns the cursor with a name.
func (l *EventLog) Cursor(name string) (seq uint64, ok bool) {
	seq, ok = l.cursors[name]
	return seq, ok
}

// Cursors returns a copy of all cursors.
func (l *EventLog) Cursors() map[string]uint64 { return maps.Clone(l.cursors) }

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
		if !l.sharesFold() {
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
