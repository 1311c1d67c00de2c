package logadapter

import "innkeeper/raftstore"

// GuardLog implements publicguard.Log.
type GuardLog struct{ Tables }

func (l GuardLog) EventsOf(app string, after uint64, limit int) (floor, last uint64, events []raftstore.Event) {
	return l.Store.Events().Read(app, after, limit)
}

func (l GuardLog) OccupiedPage(asOf uint64, app, prefix string, after raftstore.Position, limit int) ([]raftstore.OccupiedItem, *raftstore.Position, error) {
	return l.Store.Channels().OccupiedPage(asOf, app, prefix, after, limit)
}
