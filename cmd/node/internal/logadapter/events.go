package logadapter

import (
	"context"
	"errors"
	"fmt"

	"innkeeper/raftstore"
	"innkeeper/transport/dispatch"
	"innkeeper/transport/dispatch/target"
	"innkeeper/transport/pull"
	"innkeeper/transport/standing"
)

// EventLog is the partition log for the dispatcher.
type EventLog struct{ *raftstore.Store }

// Events implements dispatch.EventLog.
func (l EventLog) Events(after uint64, limit int) (first, last uint64, events []dispatch.Event, err error) {
	first, last, evs, err := l.Store.Events(after, limit)
	return first, last, eventsOf(evs), err
}

// Folded implements dispatch.EventLog.
func (l EventLog) Folded(after uint64, limit int) (gap dispatch.Event, events []dispatch.Event, err error) {
	g, evs := l.Store.Folded(after, limit)
	return gapOf(g), eventsOf(evs), nil
}

// Gap implements dispatch.EventLog.
func (l EventLog) Gap(from, to uint64) dispatch.Event { return gapOf(l.Store.Gap(from, to)) }

func gapOf(g raftstore.Gap) dispatch.Event {
	return dispatch.Event{Kind: dispatch.Gap, ID: g.ID, From: g.From, To: g.To}
}

// SetCursor implements dispatch.EventLog.
func (l EventLog) SetCursor(ctx context.Context, name string, seq uint64) error {
	err := l.Store.SetCursor(ctx, name, seq)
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
		events[i] = dispatch.Event{Seq: e.Seq, ID: e.ID, App: e.App, Channel: e.Channel, Kind: eventKinds[e.Kind], TimeMs: e.TimeMs, Ends: e.Ends, User: e.User}
		if e.Kind == raftstore.LimitNear || e.Kind == raftstore.LimitOver {
			events[i].Channel, events[i].Limit = "", e.Channel
		}
	}
	return events
}

var eventKinds = [...]dispatch.Kind{
	raftstore.Occupied: dispatch.Occupied, raftstore.Vacated: dispatch.Vacated,
	raftstore.Opened: dispatch.Opened, raftstore.Closed: dispatch.Closed,
	raftstore.LimitNear: dispatch.LimitNear, raftstore.LimitOver: dispatch.LimitOver,
	raftstore.MemberAdded: dispatch.MemberAdded, raftstore.MemberRemoved: dispatch.MemberRemoved,
	raftstore.RegionActive: dispatch.RegionActive, raftstore.RegionInactive: dispatch.RegionInactive,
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
		items, next, err := l.Store.OccupiedPage(snapshot.Seq, app, "", *after, snapshotPage)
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

// PullSource is the partition log for consumers that pull events.
type PullSource struct {
	EventLog
	NodeStanding func() standing.Standing
}

// Standing implements pull.Source.
func (s PullSource) Standing() standing.Standing { return s.NodeStanding() }

// OccupiedPage implements pull.Source.
func (s PullSource) OccupiedPage(asOf uint64, app, prefix string, after *pull.Position, limit int) ([]pull.Channel, *pull.Position, error) {
	var from raftstore.Position
	if after != nil {
		from = raftstore.Position{Hash: after.Hash, App: app, Name: after.Name}
	}
	items, next, err := s.Store.OccupiedPage(asOf, app, prefix, from, limit)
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
