package fsm

import (
	"slices"
	"strings"

	"innkeeper/channel/event"
)

// page is one page of the occupied set or of the member set, as of a past seq. It is the current set with later events undone.
type page struct {
	begin, end           event.Kind // the events that add to the set and remove from it
	app, prefix, channel string
	after                key
	start                bool // after is valid; otherwise this is the first page
	limit                int

	changed map[string]struct{} // app, NUL and name of the entries that have later events
	ended   []entry             // those of them that were in the set, in order
	entries []entry
	more    bool
	visited int // events and entries that were decoded
}

// selects reports whether the filters match an entry.
func (p *page) selects(app, name []byte) bool {
	channel := text((&rawTransition{kind: p.begin, name: name}).channel())
	return (p.app == "" || p.app == text(app)) && strings.HasPrefix(channel, p.prefix) && (p.channel == "" || p.channel == channel)
}

func (p *page) follows(k key) bool { return !p.start || k.compare(p.after) > 0 }

// undo finds the state at asOf of the entries that have later events. The first such event determines it.
func (p *page) undo(events appView, asOf uint64) {
	p.changed = map[string]struct{}{}
	var buf []byte
	events.walk(asOf, func(e *rawEvent) bool {
		p.visited++
		if e.kind != p.begin && e.kind != p.end || !p.selects(e.app, e.name) {
			return true
		}
		buf = append(append(append(buf[:0], e.app...), 0), e.name...)
		if _, ok := p.changed[string(buf)]; ok {
			return true
		}
		p.changed[string(buf)] = struct{}{}
		if k := e.key(); e.kind == p.end && p.follows(k) {
			p.ended = append(p.ended, entry{key: k, seq: e.ends, sinceMs: e.sinceMs})
		}
		return true
	})
	slices.SortFunc(p.ended, func(a, b entry) int { return a.compare(b.key) })
}

// fill merges the entries that have no later events with those that have been removed since.
func (p *page) fill(set setView) {
	var buf []byte
	var from key
	if p.start {
		from = p.after
	}
	set.after(from, func(e entry) bool {
		p.visited++
		if p.channel != "" && e.hash > p.after.hash {
			return false // past the channel's entries
		}
		if !p.selects(e.app, e.name) {
			return true
		}
		buf = append(append(append(buf[:0], e.app...), 0), e.name...)
		if _, ok := p.changed[string(buf)]; ok {
			return true
		}
		for len(p.ended) > 0 && p.ended[0].compare(e.key) < 0 {
			if !p.add(p.ended[0]) {
				return false
			}
			p.ended = p.ended[1:]
		}
		return p.add(e)
	})
	for _, e := range p.ended {
		if !p.add(e) {
			return
		}
	}
}

// add appends e to the page. It returns false if the page is full.
func (p *page) add(e entry) bool {
	if p.more = len(p.entries) == p.limit; !p.more {
		p.entries = append(p.entries, e)
	}
	return !p.more
}
