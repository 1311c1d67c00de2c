package fsm

import (
	"fmt"
	"slices"

	"innkeeper/channel/event"
)

// defaultLimit is the size of a page for a caller that sets no limit.
const defaultLimit = 1000

// SharedEvents is an immutable view of the shared log.
type SharedEvents struct {
	view eventView
	ids  eventIDs
}

// SharedEvents returns a view of the shared log.
func (s *State) SharedEvents() SharedEvents {
	return SharedEvents{s.events.shared.view(), s.eventIDs()}
}

// Range returns the first and the last seq. The log is empty if first > last.
func (e SharedEvents) Range() (first, last uint64) { return e.view.first, e.view.last }

// Read returns up to limit events after a seq. It fails with ErrCompacted if the first of them is no longer in the shared log.
func (e SharedEvents) Read(after uint64, limit int) (events []Event, err error) {
	v := e.view
	if after+1 < v.first {
		return nil, fmt.Errorf("events after %d: %w: first is %d", after, ErrCompacted, v.first)
	}
	if limit <= 0 {
		limit = defaultLimit
	}
	if after < v.last {
		events = make([]Event, 0, min(uint64(limit), v.last-after))
		v.walk(after+1, func(raw *rawEvent) bool {
			events = append(events, raw.event(e.ids))
			return len(events) < limit
		})
	}
	return events, nil
}

// AppEvents is an immutable view of the events of one app, or those of AllApps. A read costs what that app's own events cost.
type AppEvents struct {
	view appView
	ids  eventIDs
}

// AppEvents returns a view of an app's events.
func (s *State) AppEvents(app string) AppEvents {
	return AppEvents{s.events.appView(app), s.eventIDs()}
}

// Read returns up to limit events after a seq, the app's floor, and the newest seq of the log. The floor is the last seq that the app has
// lost. Events up to it are what a fold has left, so a reader that starts below the floor has a gap.
func (e AppEvents) Read(after uint64, limit int) (floor, last uint64, events []Event) {
	if limit > 0 {
		events = slices.Grow(events, min(limit, len(seqsAfter(e.view.seqs, after))))
		e.view.walk(after, func(raw *rawEvent) bool {
			events = append(events, raw.event(e.ids))
			return len(events) < limit
		})
	}
	return e.view.floor, e.view.shared.last, events
}

// Lookup returns the events with the given seqs, in that order. ok is false if one of them is no longer retained.
func (e AppEvents) Lookup(seqs []uint64) (events []Event, ok bool) {
	sorted := slices.Clone(seqs)
	slices.Sort(sorted)
	found := make([]Event, 0, len(seqs))
	e.view.lookup(sorted, func(raw *rawEvent) { found = append(found, raw.event(e.ids)) })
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

// Latest returns up to limit of the newest events of one channel whose kind is wanted, oldest first.
func (e AppEvents) Latest(channel string, limit int, wanted func(event.Kind) bool) (events []Event) {
	search := channelSearch{app: e.view.app, channel: channel, limit: limit, wanted: wanted}
	search.run(&e.view)
	for _, raw := range slices.Backward(search.found[:min(len(search.found), limit)]) {
		events = append(events, raw.event(e.ids))
	}
	return events
}

// Newest returns up to limit of one app's newest events in the shared log, oldest first.
func (e AppEvents) Newest(limit int) []Event {
	events, _ := e.Lookup(e.view.seqs[max(len(e.view.seqs)-limit, 0):])
	return events
}

// Progress interprets a cursor. Cursors do not move for the events of other apps, so position is the seq before the app's next event,
// or the newest seq of the log. pending is the number of the app's retained events after the cursor.
func (e AppEvents) Progress(cursor uint64) (position, pending uint64) {
	return e.view.position(cursor), e.view.count(cursor)
}

// Gap returns the gap that covers a range of seqs.
func (s *State) Gap(from, to uint64) Gap {
	return Gap{ID: fmt.Sprintf("%s-gap-%d-%d", s.eventIDs().prefix(to), from, to), From: from, To: to}
}
