package raftstore

import (
	"context"
	"fmt"
	"maps"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
)

// View is the newest view of members and table.
func (s *Store) View() *View { return s.fsm.view.Load() }

// Changed is sent to (capacity 1, never waiting) when members, table or cluster id changed. One reader.
func (s *Store) Changed() <-chan struct{} { return s.changed }

// Occupied walks the occupied channels of a partition in order, as they are now, until yield says stop.
func (c *Channels) Occupied(part uint32, yield func(app, name string, seq uint64, sinceMs int64) bool) {
	c.store.fsm.mu.Lock()
	var f frozen
	if int(part) < len(c.store.fsm.state.parts) {
		f = c.store.fsm.state.parts[part].freeze()
	}
	c.store.fsm.mu.Unlock()
	f.after(key{}, func(e entry) bool { return yield(string(e.app), string(e.name), e.seq, e.sinceMs) })
}

// OccupiedSince says since when a channel is occupied, in Unix milliseconds; ok is false if it is vacant.
func (c *Channels) OccupiedSince(app, name string) (ms int64, ok bool) {
	k := key{hash: ring.Hash(app, name), app: []byte(app), name: []byte(name)}
	c.store.fsm.mu.Lock()
	defer c.store.fsm.mu.Unlock()
	parts := c.store.fsm.state.parts
	if len(parts) == 0 {
		return 0, false
	}
	e, ok := parts[ring.Partition(k.hash, len(parts))].get(k)
	return e.sinceMs, ok
}

// Open walks the channels of a partition that are open by an Opened, in order, as they are now, until yield says stop.
func (c *Channels) Open(part uint32, yield func(app, name string, seq uint64, sinceMs int64) bool) {
	c.store.fsm.mu.Lock()
	var f frozen
	if int(part) < len(c.store.fsm.state.open) {
		f = c.store.fsm.state.open[part].freeze()
	}
	c.store.fsm.mu.Unlock()
	f.after(key{}, func(e entry) bool { return yield(string(e.app), string(e.name), e.seq, e.sinceMs) })
}

// ReadShared returns up to limit events (1000 if limit is not positive) after a seq, and the first and last seq retained
// (first > last: none). ErrCompacted when some of those after it are gone.
func (e *Events) ReadShared(after uint64, limit int) (first, last uint64, events []Event, err error) {
	e.store.fsm.mu.Lock()
	v, ids := e.store.fsm.state.events.view(), e.store.fsm.state.eventIDs()
	e.store.fsm.mu.Unlock()
	if after+1 < v.first {
		return v.first, v.last, nil, fmt.Errorf("events after %d: %w: first is %d", after, ErrCompacted, v.first)
	}
	if limit <= 0 {
		limit = 1000
	}
	if after < v.last {
		events = make([]Event, 0, min(uint64(limit), v.last-after))
		v.walk(after+1, func(raw *rawEvent) bool {
			events = append(events, raw.event(ids))
			return len(events) < limit
		})
	}
	return v.first, v.last, events, nil
}

// WaitApplied returns when the event of that seq is applied here.
func (e *Events) WaitApplied(ctx context.Context, seq uint64) error {
	for {
		applied := e.applied.wait()
		if e.store.View().LastSeq >= seq {
			return nil
		}
		select {
		case <-applied:
		case <-ctx.Done():
			return fmt.Errorf("wait for event %d: %w", seq, ctx.Err())
		case <-e.store.ctx.Done():
			return fmt.Errorf("wait for event %d: %w", seq, ErrClosed)
		}
	}
}

// HasOccupied reports whether an app has an occupied channel, as applied here.
func (c *Channels) HasOccupied(app string) bool {
	items, _, err := c.OccupiedPage(c.store.View().LastSeq, app, "", Position{}, 1)
	return len(items) > 0 || err != nil
}

// OccupiedPage lists the channels that were occupied when asOf was the newest event: up to limit of them (1000 if limit
// is not positive) after a position, of one app ("" for all), with names that start with prefix. next is where to go on,
// nil at the end. It is exact: later events are undone. ErrCompacted when they are not all retained, ErrAhead when this
// node has not applied asOf yet.
func (c *Channels) OccupiedPage(asOf uint64, app, prefix string, after Position, limit int) (items []OccupiedItem, next *Position, err error) {
	if after.App == "" {
		after.App = app
	}
	p := page{
		begin: event.Occupied, end: event.Vacated, app: app, prefix: prefix, limit: limit,
		after: key{hash: after.Hash, app: []byte(after.App), name: []byte(after.Name)},
		start: after != Position{App: app},
	}
	if err := c.fillPage(&p, asOf); err != nil {
		return nil, nil, fmt.Errorf("occupied as of %d: %w", asOf, err)
	}
	for _, e := range p.entries {
		items = append(items, OccupiedItem{App: string(e.app), Name: string(e.name), Seq: e.seq, SinceMs: e.sinceMs})
	}
	if p.more {
		last := items[len(items)-1]
		next = &Position{Hash: ring.Hash(last.App, last.Name), App: last.App, Name: last.Name}
	}
	return items, next, nil
}

// Cursors lists the sinks and the seq up to which each has got.
func (e *Events) Cursors() map[string]uint64 {
	e.store.fsm.mu.Lock()
	defer e.store.fsm.mu.Unlock()
	return maps.Clone(e.store.fsm.state.cursors)
}

// EnsureCursor returns a sink's cursor. A new sink starts before the first event that is retained, which in a new
// cluster is the first of all. Leader only.
func (e *Events) EnsureCursor(ctx context.Context, sink string) (uint64, error) {
	r, err := e.store.apply(ctx, cursorChange{sink: sink}.append(nil, cmdCursorEnsure))
	if err != nil {
		return 0, e.store.op("ensure cursor", err)
	}
	seq, _ := r.(uint64)
	return seq, nil
}

// SetCursor notes that a sink has everything up to seq. A cursor never moves back: an older seq changes nothing.
// ErrNoCursor if the sink is unknown. Leader only.
func (e *Events) SetCursor(ctx context.Context, sink string, seq uint64) error {
	_, err := e.store.apply(ctx, cursorChange{sink, seq}.append(nil, cmdCursorSet))
	return e.store.op("set cursor", err)
}

// RewindCursor moves a sink's cursor back to seq, so that the events behind it are delivered again. Those must be
// retained, else ErrCompacted; ErrNoCursor if the sink is unknown. A cursor that has not got to seq stays where it is.
// Leader only; every node must know the command.
func (e *Events) RewindCursor(ctx context.Context, sink string, seq uint64) error {
	e.store.fsm.mu.Lock()
	if state := e.store.fsm.state; !state.backlogs.active && seq >= state.floor(appOfCursor(sink)) {
		seq = max(seq, state.events.first-1) // the app has no events in between, which the replicated state does not record yet
	}
	e.store.fsm.mu.Unlock()
	_, err := e.store.apply(ctx, cursorChange{sink, seq}.append(nil, cmdCursorRewind))
	return e.store.op("rewind cursor", err)
}

// DropCursor forgets a sink; events are not kept for it any more. Leader only.
func (e *Events) DropCursor(ctx context.Context, sink string) error {
	_, err := e.store.apply(ctx, cursorChange{sink: sink}.append(nil, cmdCursorDrop))
	return e.store.op("drop cursor", err)
}

// Stats are figures of this store.
func (s *Store) Stats() Stats {
	st := Stats{
		LastIndex: s.raft.LastIndex(), AppliedIndex: s.raft.AppliedIndex(), Term: s.raft.CurrentTerm(),
		Entries: s.stats.entries.Load(), EntryBytes: s.stats.bytes.Load(),
		Commits: s.stats.commits.read(), Fsyncs: s.disk.fsyncs(), Snapshots: s.stats.snapshots.Load(),
		Proposed: s.stats.proposed.Load(), Refused: s.stats.refused.Load(), Retries: s.stats.retries.Load(),
		Pending:       int(s.stats.pending.Load()),
		StaleDetected: s.stats.stale.Load(), DamageDiscarded: s.stats.discarded.Load(), SharedFolds: s.stats.sharedFolds.Load(),
	}
	s.fsm.mu.Lock()
	defer s.fsm.mu.Unlock()
	state := s.fsm.state
	st.Occupied, st.Open, st.FirstEvent, st.LastEvent = state.occupied, state.opened, state.events.first, state.events.last
	st.EventBytes, st.Misplaced, st.Repetitive = state.events.bytes(), state.misplaced, state.repetitive
	st.ChannelMembers = state.userCount
	st.Folded, st.FoldedBytes = state.fold.count, state.fold.bytes()
	for _, b := range state.backlogs.byApp {
		st.Folded += b.folded.count + b.waiting.count
		st.FoldedBytes += b.folded.bytes() + b.waiting.bytes()
	}
	st.OccupiedBytes = state.occupiedIndex.bytes + state.userIndex.bytes
	for i := range state.parts {
		st.OccupiedBytes += state.parts[i].bytes() + state.open[i].bytes() + state.users[i].bytes() + state.regions[i].bytes()
	}
	return st
}
