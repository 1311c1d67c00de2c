package channel

import (
	"slices"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// A channel that is kept on disk has the publishes of its last minutes in memory as any other has. What is older is read by the shell,
// beside the channel's actor, and comes with the input that needs it:
//
//   - a question for the past is answered with an Effect that says what to read, and asked again with the page;
//   - a change of an older message waits until that and all its changes are here (history.older).

// diskStream is the stream of the disk among a channel's copies: publishes wait for it as they do for replicas.
const diskStream = ^uint64(0)

// olderKept is for how long a message from disk stays in memory after it was read.
const olderKept = 10 * time.Second

// Disk is what a State knows of the disk that keeps it.
type Disk struct {
	Since   Stamp         // it has all publishes behind it; zero: unknown
	Refusal frame.Refusal // why it takes no new ones; frame.Accepted if it does
	// Recovered is the latest publish that the disk has and memory skips, because it was merged from another node.
	Recovered Stamp
}

// reading is what is to be read.
type reading struct {
	history *frame.History
	lookup  *frame.Lookup
	upTo    Stamp
	keep    Persist // of the channel, for a History
	oldest  Stamp   // likewise: what was published before may have been removed for its age
}

// readHistory asks for a page.
func (s *State) readHistory(now Moment, q *frame.History) *reading {
	r := &reading{history: q, upTo: s.readable(), keep: s.profile.Persist}
	if r.keep.Age > 0 {
		r.oldest = serial.Point(now.UnixMs - r.keep.Age.Milliseconds())
	}
	return r
}

// readable is up to where publishes on disk may be seen. Where none waits, that is all of them, and shown may be what a gateway was told
// last.
func (s *State) readable() Stamp {
	if s.past.pending() {
		return s.shown
	}
	return serial.Max(s.last, serial.At(1, 0))
}

// isBefore says that a question is about more than what is in memory. filled: what is there was more than it asked for.
func (s *State) isBefore(q *frame.History, after Stamp, filled bool) bool {
	if q.StartMs > 0 {
		after = serial.Max(after, serial.Point(q.StartMs-1))
	}
	return after.Less(serial.Max(s.since, s.expired)) && !(q.Backwards && filled)
}

// historyOf makes a history of publishes, all of which may be seen. What they do to messages is not worked out.
func historyOf(list []*frame.Delivery, at time.Duration) *history {
	h := &history{first: 1, entries: make([]entry, 0, len(list))}
	for _, d := range list {
		h.show(d, at)
	}
	return h
}

// show adds a publish to a history of publishes that may be seen, and returns its number.
func (h *history) show(d *frame.Delivery, at time.Duration) uint64 {
	h.entries = append(h.entries, entry{kept: d, stamp: serial.Parse(d.Serial), at: at, size: deliverySize(d)})
	h.shown = len(h.entries)
	return h.first + uint64(h.shown-1)
}

// unfold is the history in a page with what was published since. The page is used up.
func (s *State) unfold(now Moment, p *page) *history {
	h := p.past
	for _, newer := range s.newer(p) {
		number := h.show(newer.delivery(), now.Since)
		if e := &h.entries[h.shown-1]; e.edits() {
			h.link(e, number)
			h.note(e, number)
		}
	}
	return h
}

// oldest is the place of the first publish in memory, zero when there is none.
func (h *history) oldest() Stamp {
	if h == nil || len(h.entries) == 0 {
		return Stamp{}
	}
	return h.entries[0].stamp
}

// newer are the publishes that were shown after a page was read.
func (s *State) newer(p *page) []entry {
	list := s.past.visible()
	return list[len(list)-countBehind(list, p.upTo):]
}

func countBehind(list []entry, p Stamp) (n int) {
	for i := len(list) - 1; i >= 0 && p.Less(list[i].stamp); i-- {
		n++
	}
	return n
}

// recallStored answers a History with a page from disk, and what was published since.
func (s *State) recallStored(now Moment, in *Input, after, until Stamp, r *frame.HistoryResult) Effect {
	q, p := in.History, in.Page
	if p.upTo.Less(s.shown) && p.upTo.Less(serial.Max(s.since, s.expired)) {
		return Effect{Kind: ReadDisk, To: in.From, Read: s.readHistory(now, q)} // some of that has left the memory already
	}
	h := s.unfold(now, p)
	if q.After != "" && !p.gap && now.Disk != nil && !now.Disk.Since.IsZero() && !after.Less(now.Disk.Since) {
		r.Complete = true
	}
	order := p.window
	if newer := s.newer(p); q.Backwards || !p.cut {
		var stamps []Stamp
		for i := range newer {
			stamps = append(stamps, newer[i].stamp)
		}
		if q.Backwards {
			slices.Reverse(stamps)
			order = append(stamps, order...)
		} else {
			order = append(slices.Clone(order), stamps...)
		}
	}
	pick := picker{q: q, h: h, after: after, until: until, r: r}
	for _, at := range order {
		if e := h.at(at); e != nil && !pick.take(e) {
			break
		}
	}
	r.More = r.More || p.cut
	return Effect{To: in.From, Message: r}
}

// lacks says that what an entry appends to or annotates is not here.
func (h *history) lacks(e *entry) bool {
	for _, of := range targets(e.delivery().Messages) {
		if h.at(of) == nil && h.older.at(of) == nil {
			return true
		}
	}
	return false
}

// target finds a message that is to be changed: like created, and also where its publish has left the memory.
func (h *history) target(serial string) (e *entry, index int) {
	if e, index = h.loaded(serial); e == nil {
		e = h.survivor(serial)
	}
	return e, index
}

// loaded finds a message like created, and also among those from disk.
func (h *history) loaded(serial string) (e *entry, index int) {
	if e, index = h.created(serial); e == nil && h != nil && h.older != nil {
		return h.older.created(serial)
	}
	return e, index
}

// isLoaded says whether loaded finds a message. Where the channel is kept on disk, that has the message then.
func (h *history) isLoaded(serial string) bool {
	e, _ := h.loaded(serial)
	return e != nil
}

// absent lists the messages that a publish changes and that have to be read from disk. There are none once the channel is not kept there any
// more, since the disk lacks what was changed since, and for a publish that is retried: it is answered as it was.
func (s *State) absent(p *frame.Publish) (serials []string) {
	if p == nil || !frame.Edits(p.Messages) || !s.profile.Mutable || s.profile.Persist == (Persist{}) {
		return nil
	}
	for i := range p.Messages {
		if !s.past.isLoaded(p.Messages[i].Edit.Serial) {
			serials = append(serials, p.Messages[i].Edit.Serial)
		}
	}
	if len(serials) > 0 && s.published(p) {
		return nil
	}
	return serials
}

// remind takes in messages from disk that are to be changed.
func (s *State) remind(now Moment, p *page) {
	s.expireHistory(now)
	if s.past == nil {
		s.past = &history{first: 1}
	}
	h := s.past
	var added []Stamp
	for _, e := range p.past.entries {
		if e.edits() || h.at(e.stamp) != nil || h.older.at(e.stamp) != nil {
			continue
		}
		e.at = now.Since
		h.numberVersions(&e)
		if h.older == nil {
			h.older = &history{first: 1}
		}
		i := len(h.older.entries) - countBehind(h.older.entries, e.stamp)
		h.older.entries = slices.Insert(h.older.entries, i, e)
		added = append(added, e.stamp)
	}
	for i := h.shown; i < len(h.entries); i++ { // is not in the page, since it may not be seen yet
		if e := &h.entries[i]; e.edits() {
			if slices.Contains(added, serial.PublishOf(e.delivery().Messages[0].Edit.Serial)) {
				h.link(e, h.first+uint64(i))
			}
		}
	}
}

// numberVersions notes which publishes in memory have changed the messages of an entry from disk.
func (h *history) numberVersions(e *entry) {
	if e.extra == nil {
		return
	}
	for _, r := range e.extra.records {
		if r == nil {
			continue
		}
		for i := range r.versions {
			if by := h.at(serial.PublishOf(r.versions[i].message.Edit.Version)); by != nil {
				r.versions[i].number = h.number(by)
			}
		}
	}
}

// leaveDisk has messages from disk survive in memory as soon as they can: the channel is not kept there any more.
func (h *history) leaveDisk() {
	h.older.entries = slices.DeleteFunc(h.older.entries, func(e entry) bool {
		if e.extra == nil {
			return false
		}
		all := true
		for i, r := range e.extra.records {
			switch {
			case r == nil:
			case h.shorten(r, max(h.first, 1)): // 0 is the number of versions that nothing in memory made
				h.survive(serial.OfMessage(e.delivery().Serial, i), r, e.delivery())
			default:
				all = false
			}
		}
		return all
	})
}

// forgetOlder drops messages that were read at or before a time and that nothing in memory changes, and versions that nothing in memory made.
func (h *history) forgetOlder(before time.Duration) {
	h.older.entries = slices.DeleteFunc(h.older.entries, func(e entry) bool {
		if e.at <= before && !e.changedSince(h.first) {
			return true
		}
		e.trim(h.first)
		return false
	})
	if len(h.older.entries) == 0 {
		h.older = nil
	}
}

// changedSince says that a publish with this number or a later one has changed a message of the entry.
func (e *entry) changedSince(number uint64) bool {
	if e.extra == nil {
		return false
	}
	return slices.ContainsFunc(e.extra.records, func(r *record) bool {
		return r != nil && (r.versions[len(r.versions)-1].number >= number || len(r.notes) > 0 && r.notes[len(r.notes)-1].number >= number)
	})
}

// trim drops what publishes below a number have done to the messages of an entry, but for the result.
func (e *entry) trim(first uint64) {
	if e.extra == nil {
		return
	}
	for _, r := range e.extra.records {
		if r == nil {
			continue
		}
		n := 0
		for n+1 < len(r.versions) && r.versions[n+1].number < first {
			n++
		}
		clear(r.versions[:n])
		r.versions = r.versions[n:] // append moves what is left when the room behind it is used up
		r.notes = r.notes[max(len(r.notes)-1, 0):]
	}
}

// toDisk begins to keep a channel on disk: what is in memory goes there first.
func (s *State) toDisk(now Moment, effects []Effect) []Effect {
	if s.copies == now.Replicas || s.joined(diskStream) {
		return effects
	}
	if s.past != nil {
		for i := range s.past.entries {
			effects = append(effects, Effect{Kind: Replicate, Replicas: 1 << now.Replicas.find(diskStream), Backlog: true, Message: s.past.entries[i].delivery()})
		}
	}
	s.join(now.Replicas, diskStream)
	return effects
}

// reach takes in since when the disk has everything: what has left the memory is not lost then.
func (s *State) reach(now Moment) {
	if whole := now.Disk.Since; !whole.IsZero() && whole.Less(s.since) {
		s.expired, s.since = serial.Max(s.expired, s.since), whole
	}
}

// retry identifies a publish that is retried; see entry.same. The zero retry is that of a publish without an id, and of presence.
type retry struct{ conn, id string }

func retryOf(d *frame.Delivery) (r retry) {
	if len(d.Messages) == 0 {
		return r
	}
	if r.id = d.ID; ownID(d.ConnID, d.ID) {
		r.conn = d.ConnID
	}
	return r
}

// sameRetried says whether two publishes with the same id are one that was retried: the id of the first was known still when the second
// was accepted, so the first was never acknowledged.
func (s *State) sameRetried(a, b *frame.Delivery) bool {
	if a == nil || b == nil {
		return false
	}
	first, second := serial.Parse(a.Serial), serial.Parse(b.Serial)
	if second.Less(first) {
		a, first, second = b, second, first
	}
	known := s.profile.Retention
	if a.ConnID != "" {
		known = s.profile.idRetention()
	}
	return second.UnixMs()-first.UnixMs() < known.Milliseconds()
}

// align brings the disk in line with what was taken over. list is what it has from there on. Another node may have had a publish that never
// came here, and that is acknowledged from now on. Or one came only here, and was retried when another node was the owner: it goes. Those
// that came only here last are returned, since they may still be retried.
func (s *State) align(now Moment, had []entry, list []*frame.Delivery, effects []Effect) ([]*frame.Delivery, []Effect) {
	disk, known := CopySet(1)<<now.Replicas.find(diskStream), map[retry]*frame.Delivery{}
	for i := range had {
		known[retryOf(had[i].delivery())] = had[i].delivery()
	}
	delete(known, retry{})
	var newer []*frame.Delivery
	for i := 0; i < len(had) || len(list) > 0; {
		var at Stamp
		if len(list) > 0 {
			at = serial.Parse(list[0].Serial)
		}
		switch {
		case len(list) == 0 || i < len(had) && had[i].stamp.Less(at):
			effects = append(effects, Effect{Kind: Replicate, Replicas: disk, Backlog: true, Message: had[i].delivery()})
			i++
			continue
		case i < len(had) && had[i].stamp == at:
			i++
		case s.sameRetried(known[retryOf(list[0])], list[0]):
			effects = append(effects, Effect{Kind: Erase, Replicas: disk, Message: list[0]})
		case i == len(had):
			newer = append(newer, list[0])
		default:
			now.Disk.Recovered = serial.Max(now.Disk.Recovered, at)
		}
		list = list[1:]
	}
	return newer, effects
}

// once removes earlier copies of publishes that were retried, from the disk as well. All nodes lost power before the first one was
// acknowledged, and the next owner's disk did not have it.
func (s *State) once(now Moment, list []*frame.Delivery, effects []Effect) ([]*frame.Delivery, []Effect) {
	known, first := make(map[retry]*frame.Delivery, len(list)), len(list)
	for i := len(list) - 1; i >= 0; i-- {
		id := retryOf(list[i])
		if s.sameRetried(list[i], known[id]) {
			effects = append(effects, Effect{Kind: Erase, Replicas: 1 << now.Replicas.find(diskStream), Message: list[i]})
			continue
		}
		if id != (retry{}) {
			known[id] = list[i]
		}
		first--
		list[first] = list[i]
	}
	return list[first:], effects
}

// recollect begins with the last publishes that are on disk, so that those that are retried are known, and with what was taken over from
// the memory of the owner before. Nothing was stepped before.
func (s *State) recollect(now Moment, list []*frame.Delivery, effects []Effect) []Effect {
	// Whatever is on disk was published before now.
	s.last, s.shown = serial.Max(s.last, serial.At(now.UnixMs, 0)), serial.Max(s.shown, serial.At(now.UnixMs, 0))
	if len(list) == 0 {
		return effects
	}
	if had := s.past.visible(); len(had) > 0 {
		i, _ := slices.BinarySearchFunc(list, had[0].stamp, func(d *frame.Delivery, p Stamp) int {
			return serial.Parse(d.Serial).Compare(p)
		})
		var newer []*frame.Delivery
		newer, effects = s.align(now, had, list[i:], effects)
		list = list[:i:i]
		for i := range had {
			list = append(list, had[i].delivery())
		}
		list = append(list, newer...)
	}
	list, effects = s.once(now, list, effects)
	last := serial.Parse(list[len(list)-1].Serial)
	s.last, s.shown = serial.Max(s.last, last), serial.Max(s.shown, last)
	c := &copied{}
	for _, d := range list {
		stamp, age := serial.Parse(d.Serial), max(time.Duration(now.UnixMs-d.TimeMs)*time.Millisecond, 0)
		if e := s.past.at(stamp); e != nil {
			age = now.Since - e.at // this node's clock may be ahead of the one that published it
		}
		if age < s.profile.idRetention() {
			c.since = serial.Max(c.since, c.history.add(stamp, now.Since-age, d))
			c.shown = len(c.entries)
		}
	}
	if len(c.entries) == 0 {
		return effects
	}
	s.adopt(c)
	s.join(now.Replicas, diskStream) // it has them
	if to := s.places(now) &^ (1 << now.Replicas.find(diskStream)); to != 0 {
		for i := range c.entries {
			effects = append(effects, Effect{Kind: Replicate, Replicas: to, Message: c.entries[i].delivery()})
		}
	}
	return effects
}
