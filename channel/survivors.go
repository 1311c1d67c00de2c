package channel

import (
	"maps"
	"slices"
	"time"

	"innkeeper/channel/annotations"
	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// A message may still grow when its publish has left the channel's memory, because of its age or for want of room. An update and a deletion
// have all of a message, and now and then an append is kept as an update, too: a keyframe. So a message survives while one of these is kept,
// with what was done to it since. That follows from the publishes that are kept alone: the next owner, which has the same, knows the same
// messages, and nodes that know no survivors have nothing to unlearn. Where the channel is kept on disk, the message is read from there, unless
// its publish had left the memory when that began.

// keyframes is how many publishes at least have all of a message that grows throughout the retention.
const keyframes = 4

// fades says whether the publish with a number may soon be let go: it was published at or before a time, or there is little room left for
// those before it.
func (h *history) fades(number uint64, before time.Duration) bool {
	if number < h.first {
		return true
	}
	i := int(number - h.first)
	return h.entries[i].at <= before || h.bytes > historyBytes/2 && i < len(h.entries)/2
}

// keepWhole keeps an append as the update that has the same result.
func (h *history) keepWhole(e *entry, is *frame.Message) {
	d := *e.delivery()
	d.Messages = []frame.Message{*is}
	more := deliverySize(&d) - deliverySize(e.delivery())
	e.kept = &d // edits are never packed
	e.size += more
	h.bytes += more
}

// infer makes a survivor of what the entry of a change says of its message, if it has all of it.
func (h *history) infer(e *entry, number uint64) {
	m := e.named(0)
	if m.Edit.Action != frame.MessageAppend && serial.PublishOf(m.Edit.Serial).Less(h.entries[0].stamp) { // else it was deleted for good
		h.survive(m.Edit.Serial, &record{versions: []version{{number, m}}, whole: number}, e.delivery())
	}
}

// survive adds a survivor. by is a publish of its channel.
func (h *history) survive(message string, r *record, by *frame.Delivery) {
	if h.survivors == nil {
		h.survivors = make(map[string]*entry)
	}
	text, _, _ := serial.SplitMessage(message)
	h.survivors[plainSerial(message)] = &entry{
		kept:  &frame.Delivery{App: by.App, Name: by.Name, Serial: text, TimeMs: r.versions[0].message.Edit.CreatedMs},
		stamp: serial.Parse(text),
		extra: &extra{records: []*record{r}},
	}
}

// survivor finds one by its serial, nil when there is none. Its record is the first one of the entry.
func (h *history) survivor(serial string) *entry {
	if h == nil || len(h.survivors) == 0 {
		return nil
	}
	return h.survivors[plainSerial(serial)]
}

// plainSerial is the serial of a message as owners write it: clients may name it with fewer zeros.
func plainSerial(message string) string {
	publish, index, ok := serial.SplitMessage(message)
	if !ok {
		return message
	}
	return serial.OfMessage(publish, index)
}

// outlive lets the messages that an entry made or changed survive, if they can. It is about to go, with all below a number.
func (h *history) outlive(e *entry, below uint64) {
	switch {
	case e.edits():
		message := e.delivery().Messages[0].Edit.Serial
		if s := h.survivor(message); s != nil && !h.shorten(s.extra.records[0], below) {
			delete(h.survivors, plainSerial(message))
		}
	case e.extra != nil:
		for i, r := range e.extra.records {
			if r != nil && h.shorten(r, below) {
				h.survive(serial.OfMessage(e.delivery().Serial, i), r, e.delivery())
			}
		}
	}
}

// shorten has a record begin with the first publish that has all of the message, out of those that stay when all below a number go. It is
// false when there is none.
func (h *history) shorten(r *record, below uint64) bool {
	n := slices.IndexFunc(r.versions, func(v version) bool {
		return v.number >= below && h.entries[v.number-h.first].delivery().Messages[0].Edit.Action != frame.MessageAppend
	})
	if n <= 0 {
		return n == 0
	}
	clear(r.versions[:n])
	r.versions = r.versions[n:] // append moves what is left when the room behind it is used up
	if len(r.notes) == 0 || r.notes[0].number >= r.versions[0].number {
		return true
	}
	r.notes = slices.DeleteFunc(r.notes, func(p place) bool { return p.number < r.versions[0].number })
	r.summary = annotations.Summary{}
	for _, p := range r.notes {
		r.summary.Take(&h.entries[p.number-h.first].delivery().Messages[p.index])
	}
	return true
}

// surviving are the survivors that may be seen, as entries in the order in which they were published.
func (h *history) surviving() (list []entry) {
	if h == nil {
		return nil
	}
	for _, serial := range slices.Sorted(maps.Keys(h.survivors)) {
		e := h.survivors[serial]
		r := e.extra.records[0]
		if r.versions[0].number >= h.first+uint64(h.shown) {
			continue
		}
		if n := len(list); n == 0 || list[n-1].stamp != e.stamp {
			d := *e.delivery()
			d.Prev = e.stamp.Prev().Position()
			list = append(list, entry{kept: &d, stamp: e.stamp, extra: &extra{}})
		}
		of := &list[len(list)-1]
		of.kept.Messages = append(of.kept.Messages, frame.Message{})
		of.extra.records = append(of.extra.records, r)
	}
	return list
}
