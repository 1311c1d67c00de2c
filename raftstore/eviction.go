package raftstore

import (
	"cmp"
	"slices"
	"time"
)

// spillMax bounds the events that one command moves, because the state machine is blocked meanwhile.
const spillMax = 1 << 16

// evictAppsMax bounds the size of an eviction command.
const evictAppsMax = 1024

// retentionLimits decide what the leader removes once events are retained per app. The methods are pure.
type retentionLimits struct {
	events, maxEvents, maxBytes int
}

// logUsage is what the log holds.
type logUsage struct {
	shared                      eventView
	sharedBytes                 int
	waitingEvents, waitingBytes int // in all backlogs
}

func (s *state) logUsage() logUsage {
	return logUsage{s.events.view(), s.events.bytes(), s.backlogs.events, s.backlogs.bytes}
}

// sharedEvents returns how many events a spill leaves in the shared log, and how many it may hold before the next one. It always leaves
// some room for backlogs, so that a small one survives even if both limits are equal.
func (l retentionLimits) sharedEvents() (least, most int) {
	least = min(l.events, l.maxEvents-l.maxEvents/8)
	return least, least + min(least/16, (l.maxEvents-least)/8)
}

// spillTo returns the last event that should leave the shared log, or 0.
func (l retentionLimits) spillTo(u logUsage) (upTo uint64) {
	v := u.shared
	if least, most := l.sharedEvents(); v.last+1-v.first > uint64(most) {
		upTo = v.last - uint64(least)
	}
	if u.sharedBytes+u.waitingBytes <= l.maxBytes {
		return upTo
	}
	// Memory is short, so the shared log shrinks, but not below half of the limit for the sake of backlogs.
	target := max(l.maxBytes-l.maxBytes/16-u.waitingBytes, l.maxBytes/2)
	for i, bytes := 0, u.sharedBytes; i < len(v.chunks)-1 && bytes > target; i++ {
		bytes -= v.chunks[i].bytes()
		upTo = max(upTo, (v.first/chunkEvents+uint64(i)+1)*chunkEvents-1)
	}
	return upTo
}

// measure is a limited quantity: the number of events, or their bytes.
type measure func(events, bytes int) int

func inEvents(events, _ int) int { return events }
func inBytes(_, bytes int) int   { return bytes }

// backlogBudget returns the size to which all backlogs together must shrink. It returns a nil measure if they fit.
func (l retentionLimits) backlogBudget(u logUsage) (budget int, m measure) {
	_, most := l.sharedEvents()
	if room := l.maxEvents - most; u.waitingEvents > room && int(u.shared.last+1-u.shared.first)+u.waitingEvents > l.maxEvents {
		return room - room/16, inEvents
	}
	if room := max(l.maxBytes-u.sharedBytes, l.maxBytes/4); u.waitingBytes > room {
		return room - room/16, inBytes
	}
	return 0, nil
}

// waitingOf is the part of an app's backlog that can be evicted.
type waitingOf struct {
	app string
	fold
}

func (b *backlogs) allWaiting() (list []waitingOf) {
	for app, one := range b.byApp {
		if one.waiting.count > 0 {
			list = append(list, waitingOf{app, one.waiting})
		}
	}
	return list
}

// evictLargest divides a budget among backlogs by max-min fairness. A backlog within an equal share loses nothing, and the larger ones
// are cut to one common size.
func evictLargest(list []waitingOf, budget int, m measure) (evictions []appSeq) {
	size := func(w waitingOf) int { return m(w.count, w.size) }
	slices.SortFunc(list, func(a, b waitingOf) int { return cmp.Or(cmp.Compare(size(a), size(b)), cmp.Compare(a.app, b.app)) })
	for len(list) > 0 && size(list[0]) <= budget/len(list) {
		budget -= size(list[0])
		list = list[1:]
	}
	for _, w := range slices.Backward(list[max(len(list)-evictAppsMax, 0):]) {
		excess, eviction := size(w)-budget/len(list), appSeq{app: w.app}
		w.walk(0, func(e *rawEvent, raw []byte) bool {
			excess, eviction.seq = excess-m(1, len(raw)+1), e.seq
			return excess > 0
		})
		evictions = append(evictions, eviction)
	}
	return evictions
}

// evictExpired selects the waiting events that are older than age.
func evictExpired(list []waitingOf, now time.Time, age time.Duration) (evictions []appSeq) {
	for _, w := range list {
		oldestFirst := func(yield func(*rawEvent) bool) { w.walk(0, func(e *rawEvent, _ []byte) bool { return yield(e) }) }
		if seq := lastExpired(oldestFirst, now, age); seq > 0 && len(evictions) < evictAppsMax {
			evictions = append(evictions, appSeq{w.app, seq})
		}
	}
	return evictions
}

// foldHurtsSmallerApp reports whether a fold up to seq would cause a gap for an app other than the one that fills the log.
func (s *state) foldHurtsSmallerApp(seq uint64) bool {
	largest := 0
	for _, index := range s.events.index.apps {
		largest = max(largest, len(index.seqs))
	}
	for name, cursor := range s.cursors {
		if app := appOfCursor(name); cursor < seq && app != AllApps && len(s.events.index.seqs(app)) < largest {
			return true
		}
	}
	return false
}
