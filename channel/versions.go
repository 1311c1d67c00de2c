package channel

import (
	"sort"
	"strconv"
	"time"

	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// A change of a message is a publish of its own in the channel's history, so it is kept, copied and told to clients that
// come back like any other. What messages have become is worked out from them and not kept anywhere else.

// extra is what few publishes have: a message that was changed, or something else to deliver than what is kept.
type extra struct {
	records []*record       // by index of message; nil for those that nothing was done to
	live    *frame.Delivery // what is delivered when the publish is shown, then nil
}

// record is what was done to one message.
type record struct {
	versions []version           // the first is the message as it was created
	text     []byte              // grows with Appends; versions hold beginnings of it
	notes    []place             // its annotations that may be seen
	summary  annotations.Summary // of them
	whole    uint64              // number of the last publish that is kept with all of the message
}

// version is a message after a change.
type version struct {
	number  uint64        // of the publish that made it
	message frame.Message // with its Edit
}

// place is a message of a publish that is kept.
type place struct {
	number uint64
	index  int
}

// at finds the publish of a stamp, nil when it is not kept with its messages.
func (h *history) at(p Stamp) *entry {
	if h == nil {
		return nil
	}
	i := sort.Search(len(h.entries), func(i int) bool { return !h.entries[i].stamp.Less(p) })
	if i == len(h.entries) || h.entries[i].stamp != p {
		return nil
	}
	return &h.entries[i]
}

// created finds a message by its serial. It is nil when the serial is not that of a message that was created and is kept.
func (h *history) created(message string) (e *entry, index int) {
	publish, index, ok := serial.SplitMessage(message)
	if !ok {
		return nil, 0
	}
	if e = h.at(serial.Parse(publish)); e == nil {
		return nil, 0
	}
	if d := e.delivery(); d.Serial != publish || index >= len(d.Messages) || d.Messages[index].Edit != nil {
		return nil, 0
	}
	return e, index
}

// messageID is the id of a message of a publish that bears none itself.
func messageID(base string, i int) string { return base + ":" + strconv.Itoa(i) }

// recordOf is a message's record, made when it has none.
func (e *entry) recordOf(index int, number uint64) *record {
	if e.extra == nil {
		e.extra = &extra{}
	}
	if e.extra.records == nil {
		e.extra.records = make([]*record, len(e.delivery().Messages))
	}
	r := e.extra.records[index]
	if r == nil {
		m, d := e.named(index), e.delivery()
		message := serial.OfMessage(d.Serial, index)
		m.Edit = &frame.Edit{Serial: message, CreatedMs: d.TimeMs, Version: message, VersionMs: d.TimeMs}
		r = &record{versions: []version{{number: number, message: m}}, whole: number}
		e.extra.records[index] = r
	}
	return r
}

// known is a message's record, nil when nothing was done to it.
func (e *entry) known(index int) *record {
	if e.extra == nil || e.extra.records == nil {
		return nil
	}
	return e.extra.records[index]
}

// last is the newest version of those that publishes below a number made.
func (r *record) last(below uint64) *version {
	i := len(r.versions) - 1
	for i > 0 && r.versions[i].number >= below {
		i--
	}
	return &r.versions[i]
}

// made is the message as the change with this version serial made it, nil when that is not known.
func (r *record) made(version string) *frame.Message {
	at := frame.SerialPosition(version)
	i := sort.Search(len(r.versions), func(i int) bool { return frame.SerialPosition(r.versions[i].message.Edit.Version) >= at })
	if i == len(r.versions) || r.versions[i].message.Edit.Version != version {
		return nil
	}
	return &r.versions[i].message
}

// latest is a message as it is now, with the summary of its annotations.
func (r *record) latest(below uint64) frame.Message {
	m := r.last(below).message
	if text := r.summary.Text(); text != nil {
		e := *m.Edit
		e.Summary = text
		m.Edit = &e
	}
	return m
}

// change adds the version that an edit makes of a message.
func (r *record) change(number uint64, d *frame.Delivery) {
	was, change := &r.versions[len(r.versions)-1].message, d.Messages[0]
	if change.ID == "" && d.ID != "" {
		change.ID = messageID(d.ID, 0)
	}
	edit := *change.Edit
	is, _ := mix(was, &change, edit.Action)
	if extends(was, &change, edit.Action) {
		if len(r.text) != len(was.Data) || len(r.text) > 0 && &r.text[0] != &was.Data[0] {
			r.text = append(make([]byte, 0, 2*len(was.Data)+len(change.Data)), was.Data...)
		}
		r.text = append(r.text, change.Data...)
		is.Data = r.text[:len(r.text):len(r.text)]
	}
	if edit.Action == frame.MessageAppend {
		edit.Action = frame.MessageUpdate
	} else {
		r.whole = number
	}
	is.Edit = &edit
	r.versions = append(r.versions, version{number, is})
}

// newest is a message with all changes that were made to it, those included that are not to be seen yet.
func (e *entry) newest(index int) *frame.Message {
	if r := e.known(index); r != nil {
		return &r.versions[len(r.versions)-1].message
	}
	return &e.delivery().Messages[index]
}

// checkEdits says whether the messages that a publish is about are there and may be changed by it.
func (s *State) checkEdits(p *frame.Publish) frame.Refusal {
	if !s.profile.Mutable {
		return frame.NotMutable
	}
	for i := range p.Messages {
		m := &p.Messages[i]
		e, index := s.past.target(m.Edit.Serial)
		if e == nil {
			return frame.NotFound
		}
		if m.Edit.Annotates() {
			continue
		}
		was := e.newest(index)
		if p.OwnOnly && (was.ClientID == "" || was.ClientID != m.Edit.By) {
			return frame.NotOwn
		}
		is, fits := mix(was, m, m.Edit.Action)
		size := messageBytes(&is)
		if extends(was, m, m.Edit.Action) {
			size += len(m.Data)
		}
		switch {
		case !fits:
			return frame.NotAppendable
		case p.MaxBytes > 0 && size > p.MaxBytes:
			return frame.TooLarge
		}
	}
	return frame.Accepted
}

// complete fills in what only the owner knows of a publish that edits: a change then has all of the message. Appends stay
// what they are, or a text that grows bit by bit would be kept as often.
func (s *State) complete(d *frame.Delivery) {
	d.Messages = append([]frame.Message(nil), d.Messages...) // the publisher's gateway may say it again
	for i := range d.Messages {
		m := &d.Messages[i]
		e := *m.Edit
		m.Edit = &e
		e.Version, e.VersionMs = serial.OfMessage(d.Serial, i), d.TimeMs
		from, index := s.past.target(e.Serial)
		e.CreatedMs = from.delivery().TimeMs
		if e.Annotates() {
			continue
		}
		is, _ := mix(from.newest(index), m, e.Action)
		if e.Action == frame.MessageAppend {
			is.Kind, is.Data, is.Encoding = m.Kind, m.Data, m.Encoding
		}
		is.Edit = &e
		*m = is
	}
}

// keepEdit works out what the entry just added does to others, and returns what is kept of it.
func (h *history) keepEdit(now Moment, retention time.Duration) *frame.Delivery {
	i := len(h.entries) - 1
	e := &h.entries[i]
	r := h.link(e, h.first+uint64(i))
	if r == nil || e.delivery().Messages[0].Edit.Action != frame.MessageAppend {
		return e.delivery()
	}
	is := &r.versions[len(r.versions)-1].message
	live := whole(e.delivery(), is)
	if (now.Disk == nil || !h.isLoaded(e.delivery().Messages[0].Edit.Serial)) && h.fades(r.whole, now.Since-retention/keyframes) {
		h.keepWhole(e, is)
		r.whole = h.first + uint64(i)
	}
	e.extra = &extra{live: live}
	return e.delivery()
}

// whole is an Append with all of its message.
func whole(d *frame.Delivery, is *frame.Message) *frame.Delivery {
	live, m := *d, d.Messages[0]
	edit, all := *m.Edit, *is
	all.Edit = nil
	edit.Whole, m.Edit = &all, &edit
	live.Messages = []frame.Message{m}
	return &live
}

// link works out what the entry of a change makes of its message, and returns the record of that, nil when the message is not known.
// Annotations are counted when they may be seen.
func (h *history) link(e *entry, number uint64) *record {
	if e.delivery().Messages[0].Edit.Annotates() {
		return nil
	}
	from, index := h.target(e.delivery().Messages[0].Edit.Serial)
	if from == nil {
		h.infer(e, number)
		return nil
	}
	r := from.recordOf(index, h.number(from))
	r.change(number, e.delivery())
	more := messageCost + len(e.delivery().Messages[0].Data) // by estimate: versions share what they can
	h.bytes += more
	e.size += more
	return r
}

// number is that of an entry, 0 for a message that is not among the entries.
func (h *history) number(e *entry) uint64 {
	i := sort.Search(len(h.entries), func(i int) bool { return !h.entries[i].stamp.Less(e.stamp) })
	if i == len(h.entries) || h.entries[i].stamp != e.stamp {
		return 0
	}
	return h.first + uint64(i)
}

// note counts the annotations of an entry that may be seen from now on.
func (h *history) note(e *entry, number uint64) {
	for i := range e.delivery().Messages {
		m := &e.delivery().Messages[i]
		if !m.Edit.Annotates() || m.Edit.Type == "" { // the latter was deleted
			continue
		}
		if from, index := h.target(m.Edit.Serial); from != nil {
			r := from.recordOf(index, h.number(from))
			r.notes = append(r.notes, place{number, i})
			r.summary.Take(m)
		}
	}
}

// unlink forgets all that was worked out.
func (h *history) unlink() {
	for i := range h.entries {
		e := &h.entries[i]
		if e.extra = nil; e.edits() { // link counts what it adds
			size := deliverySize(e.delivery())
			h.bytes += size - e.size
			e.size = size
		}
	}
	h.survivors = nil
}

// relink works all out again, for a history that was another owner's.
func (h *history) relink() {
	h.unlink()
	for i := range h.entries {
		if e := &h.entries[i]; e.edits() {
			h.link(e, h.first+uint64(i))
			if i < h.shown { // others are noted when they are
				h.note(e, h.first+uint64(i))
			}
		}
	}
}

// reveal is what an entry that may be seen from now on is delivered as.
func (h *history) reveal(i int) *frame.Delivery {
	e := &h.entries[i]
	switch {
	case e.extra != nil && e.extra.live != nil:
		d := e.extra.live
		e.extra = nil
		return d
	case e.edits() && e.delivery().Messages[0].Edit.Annotates():
		h.note(e, h.first+uint64(i))
		return h.retold(e)
	}
	return e.delivery()
}

// retold is an entry as it is delivered to clients that missed it. An append comes with the text that the message had then: later appends
// follow it. An annotation comes with the latest summary and version of its message.
func (h *history) retold(e *entry) *frame.Delivery {
	if !e.edits() || e.delivery().Messages[0].Edit.Action == frame.MessageUpdate || e.delivery().Messages[0].Edit.Action == frame.MessageDelete {
		return e.delivery()
	}
	d := *e.delivery()
	d.Messages = append([]frame.Message(nil), e.delivery().Messages...)
	for i := range d.Messages {
		from, index := h.target(d.Messages[i].Edit.Serial)
		if from == nil || from.known(index) == nil {
			continue
		}
		edit := *d.Messages[i].Edit
		if !edit.Annotates() {
			if then := from.known(index).made(edit.Version); then != nil {
				return whole(e.delivery(), then)
			}
			continue
		}
		now := from.known(index).latest(h.first + uint64(h.shown))
		if edit.Summary = now.Edit.Summary; edit.Summary == nil {
			edit.Summary = []byte("{}")
		}
		now.Edit = nil
		edit.Whole = &now
		d.Messages[i].Edit = &edit
	}
	limitAnnotated(d.Messages)
	return &d
}

// annotatedBytes bounds the annotated messages that one delivery carries after the first. A publish may annotate a thousand large ones.
const annotatedBytes = 256 << 10

// limitAnnotated keeps an annotated message only with the annotation that its summary is made from, which is the last one that is
// counted. Beyond annotatedBytes, messages keep their name but not their data.
func limitAnnotated(messages []frame.Message) {
	seen, bytes := map[string]bool{}, 0
	for i := len(messages) - 1; i >= 0; i-- {
		switch e := messages[i].Edit; {
		case e.Whole == nil || !e.Annotates():
		case seen[e.Serial] || annotations.Method(e.Type) == "":
			e.Whole = nil
		case bytes > annotatedBytes:
			seen[e.Serial], e.Whole = true, &frame.Message{Name: e.Whole.Name}
		default:
			seen[e.Serial] = true
			bytes += messageSize(e.Whole)
		}
	}
}

// summarizeOnce has only the last annotation of a message in an answer bring the summary: it is the same for all, and may be long.
func (p *picker) summarizeOnce(d *frame.Delivery) {
	for i := range d.Messages {
		e := d.Messages[i].Edit
		if e == nil || !e.Annotates() || e.Summary == nil {
			continue
		}
		last := p.summaries[e.Serial]
		if annotations.Method(e.Type) == "" || last != nil && p.q.Backwards {
			last = e
		} else {
			if p.summaries == nil {
				p.summaries = make(map[string]*frame.Edit)
			}
			p.summaries[e.Serial] = e
		}
		if last != nil { // retold made it for this answer
			p.bytes -= len(last.Summary)
			if last.Whole != nil {
				p.bytes -= messageSize(last.Whole)
			}
			last.Summary, last.Whole = nil, nil
		}
	}
}

// present is a publish with its messages as they are now. It is nil when it is about messages elsewhere.
func (h *history) present(e *entry) *frame.Delivery {
	switch {
	case e.edits():
		return nil
	case e.extra == nil || e.extra.records == nil:
		return e.delivery()
	}
	d := *e.delivery()
	d.Messages = append([]frame.Message(nil), e.delivery().Messages...)
	for i, r := range e.extra.records {
		if r != nil {
			d.Messages[i] = r.latest(h.first + uint64(h.shown))
		}
	}
	return &d
}
