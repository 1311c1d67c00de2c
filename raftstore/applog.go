package raftstore

import (
	"slices"
	"sort"
	"sync"
)

// Events reads the event log, and keeps the cursors of its readers. Reading the events of one app costs what that app's own events cost.
type Events struct {
	store    *Store
	applied  signal // fired after each batch with events
	appended appSignals
}

func (e *Events) view(app string) (appView, eventIDs) {
	f := e.store.fsm
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state.appView(app), f.state.eventIDs()
}

// Read returns up to limit of an app's events after a seq, the app's floor, and the newest seq of the log. The floor is the last seq that
// the app has lost. Events up to it are what a fold has left, so a reader that starts below the floor has a gap.
func (e *Events) Read(app string, after uint64, limit int) (floor, last uint64, events []Event) {
	v, ids := e.view(app)
	if limit > 0 {
		v.walk(after, func(raw *rawEvent) bool {
			events = append(events, raw.event(ids))
			return len(events) < limit
		})
	}
	return v.floor, v.shared.last, events
}

// Lookup returns an app's events with the given seqs, in that order. ok is false if one of them is no longer retained.
func (e *Events) Lookup(app string, seqs []uint64) (events []Event, ok bool) {
	v, ids := e.view(app)
	sorted := slices.Sorted(slices.Values(seqs))
	found := make([]Event, 0, len(seqs))
	v.lookup(sorted, func(raw *rawEvent) { found = append(found, raw.event(ids)) })
	if len(found) < len(seqs) {
		return nil, false
	}
	if slices.IsSorted(seqs) {
		return found, true
	}
	for _, seq := range seqs {
		i, _ := slices.BinarySearch(sorted, seq)
		events = append(events, found[i])
	}
	return events, true
}

// Progress interprets a cursor of an app. Cursors do not move for the events of other apps, so position is the seq before the app's
// next event, or the newest seq of the log. pending is the number of the app's retained events after the cursor.
func (e *Events) Progress(app string, cursor uint64) (position, pending uint64) {
	v, _ := e.view(app)
	return v.position(cursor), v.count(cursor)
}

// Cursor returns the cursor with a name.
func (e *Events) Cursor(name string) (seq uint64, ok bool) {
	f := e.store.fsm
	f.mu.Lock()
	defer f.mu.Unlock()
	seq, ok = f.state.cursors[name]
	return seq, ok
}

// Changed returns a channel that is closed when the app may have new events. Call it before reading.
func (e *Events) Changed(app string) <-chan struct{} {
	if app == AllApps {
		return e.applied.wait()
	}
	return e.appended.wait(app)
}

// Closed returns a channel that is closed when the store stops.
func (e *Events) Closed() <-chan struct{} { return e.store.ctx.Done() }

// SweepBelow returns the seq below which the cursors of idle rules should be advanced. It is 0 once events are retained per app. Before,
// such a cursor would block a trim and then get a false gap, and a leader of an older release would reread all events after it.
func (e *Events) SweepBelow() uint64 {
	s := e.store
	s.fsm.mu.Lock()
	v, active := s.fsm.state.events.view(), s.fsm.state.backlogs.active
	s.fsm.mu.Unlock()
	switch {
	case active:
		return 0
	case s.levels.InForce() >= Level5:
		return v.first - 1
	}
	lag := uint64(s.config.Retention / 2)
	if s.levels.Understood(perAppRetention, Level5) != nil {
		lag = min(lag, CursorReach)
	}
	below := max(v.last-min(lag, v.last), v.first-1)
	if age := s.config.RetentionAge; age > 0 {
		limit := s.config.Clock.Earliest().Add(-age / 2).UnixMilli()
		old := sort.Search(int(v.last+1-v.first), func(i int) bool {
			e, _ := v.at(v.first + uint64(i))
			return e.timeMs >= limit
		})
		below = max(below, v.first-1+uint64(old))
	}
	return below
}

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
