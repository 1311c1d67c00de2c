package logadapter

import (
	"context"
	"errors"
	"fmt"

	"innkeeper/channel/event"
	"innkeeper/raftstore"
	"innkeeper/transport/backend/pull"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/web/standing"
)

// EventLog is the partition log for the dispatcher.
type EventLog struct{ *raftstore.Store }

// Events returns the events of all apps in the shared log.
func (l EventLog) Events(after uint64, limit int) (first, last uint64, events []dispatch.Event, err error) {
	first, last, evs, err := l.Store.Events().ReadShared(after, limit)
	return first, last, eventsOf(evs), err
}

// OccupiedSince returns the Unix time in milliseconds at which a channel became occupied. ok is false if it is vacant.
func (l EventLog) OccupiedSince(app, channel string) (ms int64, ok bool) {
	return l.Store.Channels().OccupiedSince(app, channel)
}

// Latest returns up to limit of the newest retained events of one channel whose kind is wanted, oldest first.
func (l EventLog) Latest(app, channel string, limit int, wanted func(event.Kind) bool) []dispatch.Event {
	return eventsOf(l.Store.Events().Latest(app, channel, limit, wanted))
}

// Newest returns up to limit of an app's newest events in the shared log, oldest first.
func (l EventLog) Newest(app string, limit int) []dispatch.Event {
	return eventsOf(l.Store.Events().Newest(app, limit))
}

// Read implements dispatch.EventLog.
func (l EventLog) Read(app string, after uint64, limit int) (floor, last uint64, events []dispatch.Event) {
	floor, last, evs := l.Store.Events().Read(app, after, limit)
	return floor, last, eventsOf(evs)
}

// Lookup implements dispatch.EventLog.
func (l EventLog) Lookup(app string, seqs []uint64) ([]dispatch.Event, bool) {
	evs, ok := l.Store.Events().Lookup(app, seqs)
	return eventsOf(evs), ok
}

// Changed implements dispatch.EventLog.
func (l EventLog) Changed(app string) <-chan struct{} { return l.Store.Events().Changed(app) }

// Progress implements dispatch.EventLog.
func (l EventLog) Progress(app string, cursor uint64) (position, pending uint64) {
	return l.Store.Events().Progress(app, cursor)
}

// RuleProgress implements api.Log.
func (t Tables) RuleProgress(app, rule string) (cursor, done uint64, ok bool) {
	log := t.Store.Events()
	if cursor, ok = log.Cursor(app + "/" + rule); ok {
		done, _ = log.Progress(app, cursor)
	}
	return cursor, done, ok
}

// SweepBelow implements dispatch.EventLog.
func (l EventLog) SweepBelow() uint64 { return l.Store.Events().SweepBelow() }

// Cursor implements dispatch.EventLog.
func (l EventLog) Cursor(name string) (uint64, bool) { return l.Store.Events().Cursor(name) }

// EnsureCursor implements dispatch.EventLog. Concurrent reads of existing cursors share one read index, so a new leader does not write
// an entry for each rule.
func (l EventLog) EnsureCursor(ctx context.Context, name string) (uint64, error) {
	if _, exists := l.Cursor(name); exists {
		if err := l.Store.ReadIndex(ctx); err != nil {
			return 0, err
		}
		if seq, exists := l.Cursor(name); exists && l.Store.IsLeader() {
			return seq, nil
		}
	}
	return l.Store.Events().EnsureCursor(ctx, name)
}

// Cursors implements dispatch.EventLog.
func (l EventLog) Cursors() map[string]uint64 { return l.Store.Events().Cursors() }

// RewindCursor implements dispatch.EventLog.
func (l EventLog) RewindCursor(ctx context.Context, name string, seq uint64) error {
	return l.Store.Events().RewindCursor(ctx, name, seq)
}

// DropCursor implements dispatch.EventLog.
func (l EventLog) DropCursor(ctx context.Context, name string) error {
	return l.Store.Events().DropCursor(ctx, name)
}

// Gap implements dispatch.EventLog.
func (l EventLog) Gap(from, to uint64) dispatch.Event { return gapOf(l.Store.Events().Gap(from, to)) }

func gapOf(g raftstore.Gap) dispatch.Event {
	return dispatch.Event{Kind: dispatch.Gap, ID: g.ID, From: g.From, To: g.To}
}

// SetCursor implements dispatch.EventLog.
func (l EventLog) SetCursor(ctx context.Context, name string, seq uint64) error {
	err := l.Store.Events().SetCursor(ctx, name, seq)
	if errors.Is(err, raftstore.ErrNoCursor) {
		return fmt.Errorf("%w: %w", dispatch.ErrNoCursor, err)
	}
	return err
}

func eventsOf(evs []raftstore.Event) []dispatch.Event {
	if len(evs) == 0 {
		return nil
	}
	events := make([]dispatch.Event, len(evs))
	for i, e := range evs {
		events[i] = dispatch.Event{Seq: e.Seq, ID: e.ID, App: e.App, Channel: e.Channel, Kind: e.Kind, TimeMs: e.TimeMs, Ends: e.Ends, User: e.User, Left: e.Left, Job: e.Job}
		if e.Kind == event.LimitNear || e.Kind == event.LimitOver {
			events[i].Channel, events[i].Limit = "", e.Channel
		}
	}
	return events
}

// snapshotPage is how many channels OccupiedSnapshot reads in one call.
const snapshotPage = 10_000

// OccupiedSnapshot lists the occupied channels of an app. The read index makes it linearizable.
func (l EventLog) OccupiedSnapshot(ctx context.Context, app string) (target.Snapshot, error) {
	if err := l.Store.ReadIndex(ctx); err != nil {
		return target.Snapshot{}, err
	}
	snapshot := target.Snapshot{Seq: l.Store.View().LastSeq}
	for after := (&raftstore.Position{}); after != nil; {
		items, next, err := l.Store.Channels().OccupiedPage(snapshot.Seq, app, "", *after, snapshotPage)
		if err != nil {
			return target.Snapshot{}, err
		}
		for _, item := range items {
			snapshot.Channels = append(snapshot.Channels, target.OccupiedChannel{Name: item.Name, Seq: item.Seq, TimeMs: item.SinceMs})
		}
		after = next
	}
	return snapshot, nil
}

// EachOccupied implements admin.Config.EachOccupied, from this node's copy of the log.
func (l EventLog) EachOccupied(app, prefix string, visit func(app, channel string)) error {
	asOf := l.Store.View().LastSeq
	for after := (&raftstore.Position{}); after != nil; {
		items, next, err := l.Store.Channels().OccupiedPage(asOf, app, prefix, *after, snapshotPage)
		if err != nil {
			return err
		}
		for _, item := range items {
			visit(item.App, item.Name)
		}
		after = next
	}
	return nil
}

// PullSource is the partition log for consumers that pull events.
type PullSource struct {
	EventLog
	NodeStanding func() standing.Standing
}

// Standing implements pull.Source.
func (s PullSource) Standing() standing.Standing { return s.NodeStanding() }

// ClusterID implements pull.Source.
func (s PullSource) ClusterID() string { return s.Store.View().ClusterID }

// Timelines implements pull.Source.
func (s PullSource) Timelines() event.Timelines { return s.Store.Events().Timelines() }

// Events implements pull.Source. It starts at the app's floor if that is above after.
func (s PullSource) Events(app string, after uint64, limit int) (first, last uint64, events []dispatch.Event, err error) {
	defer s.Store.Events().Expect()() // for the next request of a reader that polls without waiting
	for {
		floor, last, events := s.Read(app, after, limit)
		if after >= floor {
			return floor + 1, last, events, nil
		}
		after = floor
	}
}

// WaitApplied implements pull.Source.
func (s PullSource) WaitApplied(ctx context.Context, seq uint64) error {
	return s.Store.Events().WaitApplied(ctx, seq)
}

// WaitEvents implements pull.Source.
func (s PullSource) WaitEvents(ctx context.Context, app string, after uint64) error {
	defer s.Store.Events().Expect()()
	for {
		changed := s.Changed(app)
		if floor, _, events := s.Store.Events().Read(app, after, 1); floor > after || len(events) > 0 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.Store.Events().Closed():
			return raftstore.ErrClosed
		}
	}
}

// OccupiedPage implements pull.Source.
func (s PullSource) OccupiedPage(asOf uint64, app, prefix string, after *pull.Position, limit int) ([]pull.Channel, *pull.Position, error) {
	var from raftstore.Position
	if after != nil {
		from = raftstore.Position{Hash: after.Hash, App: app, Name: after.Name}
	}
	items, next, err := s.Store.Channels().OccupiedPage(asOf, app, prefix, from, limit)
	if errors.Is(err, raftstore.ErrCompacted) {
		err = pull.ErrCompacted
	}
	if err != nil {
		return nil, nil, err
	}
	channels := make([]pull.Channel, len(items))
	for i, it := range items {
		channels[i] = pull.Channel{Name: it.Name, SinceMs: it.SinceMs, Seq: it.Seq}
	}
	if next == nil {
		return channels, nil, nil
	}
	return channels, &pull.Position{Hash: next.Hash, Name: next.Name}, nil
}
