package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/internal/leadership"
)

// Events reads the event log, and keeps the cursors of its readers. Reading the events of one app costs what that app's own events cost.
type Events struct {
	timeline leadership.Prelude
	store    *Store
	applied  signal // fired after each batch with events
	appended appSignals
}

func (e *Events) ofApp(app string) fsm.AppEvents {
	return locked(e.store, func(s *fsm.State) fsm.AppEvents { return s.AppEvents(app) })
}

// Read returns up to limit of an app's events after a seq, the app's floor, and the newest seq of the log. The floor is the last seq that
// the app has lost. Events up to it are what a fold has left, so a reader that starts below the floor has a gap.
func (e *Events) Read(app string, after uint64, limit int) (floor, last uint64, events []Event) {
	return e.ofApp(app).Read(after, limit)
}

// Lookup returns an app's events with the given seqs, in that order. ok is false if one of them is no longer retained.
func (e *Events) Lookup(app string, seqs []uint64) (events []Event, ok bool) {
	return e.ofApp(app).Lookup(seqs)
}

// Latest returns up to limit of the newest retained events of one channel whose kind is wanted, oldest first. It uses an index, so
// the events of other channels add little to its cost.
func (e *Events) Latest(app, channel string, limit int, wanted func(event.Kind) bool) []Event {
	return e.ofApp(app).Latest(channel, limit, wanted)
}

// Newest returns up to limit of an app's newest events in the shared log, oldest first.
func (e *Events) Newest(app string, limit int) []Event { return e.ofApp(app).Newest(limit) }

// Progress interprets a cursor of an app. Cursors do not move for the events of other apps, so position is the seq before the app's
// next event, or the newest seq of the log. pending is the number of the app's retained events after the cursor.
func (e *Events) Progress(app string, cursor uint64) (position, pending uint64) {
	return e.ofApp(app).Progress(cursor)
}

// ReadShared returns up to limit events of all apps after a seq, and the first and last seq of the shared log. A limit that is not positive
// means 1000. It fails with ErrCompacted if the first of those events has left the shared log.
func (e *Events) ReadShared(after uint64, limit int) (first, last uint64, events []Event, err error) {
	shared := locked(e.store, (*fsm.State).SharedEvents)
	first, last = shared.Range()
	events, err = shared.Read(after, limit)
	return first, last, events, err
}

// Gap returns the gap that covers a range of seqs.
func (e *Events) Gap(from, to uint64) Gap {
	return locked(e.store, func(s *fsm.State) Gap { return s.Gap(from, to) })
}

// WaitApplied returns when the event of that seq is applied here.
func (e *Events) WaitApplied(ctx context.Context, seq uint64) error {
	if e.store.View().LastSeq >= seq {
		return nil
	}
	defer e.Expect()()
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

// Notify commits a notice. Only a leader can; another node gets ErrNotLeader. It may be repeated after an unknown outcome.
func (e *Events) Notify(ctx context.Context, n Notice) error {
	if e.store.IsLeader() { // else it is refused
		if !e.store.config.Clock.Bounded() {
			return e.store.op("notify", errors.New("cluster time is not known yet"))
		}
		nowMs := e.store.config.Clock.Earliest().UnixMilli()
		n.TimeMs, _ = e.store.tables.stamp()
		n.DateEvents(nowMs)
	}
	b := fsm.EncodeNotice(n)
	if err := fsm.CheckCommand(b); err != nil {
		return e.store.op("notify", fmt.Errorf("%w: %w", ErrInvalid, err))
	}
	_, err := e.store.apply(ctx, b)
	return e.store.op("notify", err)
}

// Erase permanently removes an app's events up to a seq. Call it only when Channels.HasAny is false, so that no later event refers to
// them. Leader only.
func (e *Events) Erase(ctx context.Context, app string, upTo uint64) error {
	_, err := e.store.apply(ctx, fsm.EncodeErase(app, upTo))
	return e.store.op("erase events", err)
}

// Changed returns a channel that is closed when the app may have new events. Call it before reading, and see Expect.
func (e *Events) Changed(app string) <-chan struct{} {
	if app == AllApps {
		return e.applied.wait()
	}
	return e.appended.wait(app)
}

// Closed returns a channel that is closed when the store stops.
func (e *Events) Closed() <-chan struct{} { return e.store.ctx.Done() }

// appSignals wakes the readers of the apps that have new events.
type appSignals struct {
	mu      sync.Mutex
	waiting map[string]chan struct{}
}

func (s *appSignals) wait(app string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting[app] == nil {
		if s.waiting == nil {
			s.waiting = map[string]chan struct{}{}
		}
		s.waiting[app] = make(chan struct{})
	}
	return s.waiting[app]
}

func (s *appSignals) fire(apps []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, app := range apps {
		if ch := s.waiting[app]; ch != nil {
			close(ch)
			delete(s.waiting, app)
		}
	}
}

func (s *appSignals) fireAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ch := range s.waiting {
		close(ch)
	}
	s.waiting = nil
}
