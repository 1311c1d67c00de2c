package history

import (
	"cmp"
	"maps"
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Page is a part of a channel's history that was read from disk.
type Page struct {
	upTo    serial.Stamp   // the read covered the publishes up to here
	window  []serial.Stamp // the selected publishes, in the requested order
	buf     *buffer        // those, the messages that they change, and their current versions
	skipped int            // versions or annotations before those that a Lookup selects, which are not in buf
	cut     bool           // more publishes follow the window
	gap     bool           // publishes after History.After may have been removed
	older   serial.Stamp   // a publish after History.After that is older than History.StartMs, or zero
}

// reader reads one page. It applies edits as it reads them, and keeps only the versions that the page needs, because a message may have many
// thousands.
type reader struct {
	archive Source
	channel frame.Position
	upTo    serial.Stamp // zero: no bound
	all     map[serial.Stamp]*frame.Delivery
	buf     *buffer       // built from all, once that is complete
	from    serial.Stamp  // versions from this stamp on are kept; if zero, only those of publishes in the page
	lookup  *frame.Lookup // nil unless the page is for a Lookup
	skipped int           // as in Page
	bytes   int           // of the versions or annotations for the Lookup, without the last one
	current bool          // only the latest version and the summary of each message are needed
	gap     bool
	older   serial.Stamp // as in Page
	err     error
}

func newReader(archive Source, c frame.Position, upTo serial.Stamp) *reader {
	return &reader{archive: archive, channel: c, upTo: upTo, all: map[serial.Stamp]*frame.Delivery{}}
}

// decode returns nil and records the error if the data is invalid.
func (r *reader) decode(data []byte) *frame.Delivery {
	m, err := frame.DecodeToGateway(data)
	d, ok := m.(*frame.Delivery)
	if err != nil || !ok {
		r.err = cmp.Or(r.err, err, error(frame.ErrFrame))
		return nil
	}
	d.App, d.Name = r.channel.App, r.channel.Name
	return repairEdits(d)
}

func (r *reader) page(window []serial.Stamp, cut bool) (*Page, error) {
	if r.buf == nil {
		r.arrange()
	}
	return &Page{upTo: r.upTo, window: window, buf: r.buf, skipped: r.skipped, cut: cut, gap: r.gap, older: r.older}, r.err
}

// arrange puts the publishes of the page in order.
func (r *reader) arrange() {
	r.buf = bufferOf(slices.SortedFunc(maps.Values(r.all), func(a, b *frame.Delivery) int {
		return cmp.Compare(frame.SerialPosition(a.Serial), frame.SerialPosition(b.Serial))
	}), 0)
}

// find adds one publish to the page, and reports whether it exists.
func (r *reader) find(at serial.Stamp) bool {
	if at.IsZero() || !r.upTo.IsZero() && r.upTo.Less(at) {
		return false
	}
	if r.all[at] == nil {
		err := r.archive.Read(r.channel, StoredRange{Until: at, Backwards: true}, func(found serial.Stamp, data []byte) bool {
			if d := (*frame.Delivery)(nil); found == at {
				if d = r.decode(data); d != nil {
					r.all[at] = d
				}
			}
			return false
		})
		r.err = cmp.Or(r.err, err)
	}
	return r.all[at] != nil
}

// messages adds the publishes of some messages and their edits to the page.
func (r *reader) messages(of []serial.Stamp) {
	of = slices.DeleteFunc(of, func(at serial.Stamp) bool { return !r.find(at) })
	r.arrange()
	for _, at := range of {
		r.changes(at, at)
	}
}

// changes applies the edits of the page's publishes in an inclusive range.
func (r *reader) changes(from, to serial.Stamp) {
	applied := map[serial.Stamp]serial.Stamp{} // while a partition is being fetched, both disks can yield a change
	apply := func(of, at serial.Stamp, data []byte) bool {
		if r.buf.at(of) == nil || !r.upTo.IsZero() && r.upTo.Less(at) || !applied[of].Less(at) {
			return true
		}
		applied[of] = at
		if isFold(data) {
			r.applyFold(of, data)
			return r.err == nil
		}
		d := r.decode(data)
		return d != nil && r.apply(of, d)
	}
	var err error
	if source, merges := r.archive.(MergingSource); merges && r.current {
		err = source.MergedChanges(r.channel, from, to, r.upTo, apply)
	} else {
		err = r.archive.Changes(r.channel, from, to, apply)
	}
	r.err = cmp.Or(r.err, err)
}

// apply applies a publish to the messages of another one in the page. It returns false when the page is complete.
func (r *reader) apply(of serial.Stamp, d *frame.Delivery) (more bool) {
	more = true
	for i := range d.Messages {
		edit := d.Messages[i].Edit
		if edit == nil {
			continue
		}
		e, index := r.buf.findMessage(edit.Serial)
		if e == nil || e.stamp != of {
			continue
		}
		if r.lookup != nil {
			if _, asked := r.buf.findMessage(r.lookup.Serial); index != asked {
				continue
			}
		}
		switch to := e.recordOf(index, 0); {
		case !edit.Annotates():
			more = r.applyVersion(to, d)
		case edit.Type != "": // otherwise it was erased
			more = r.applyNote(to, d, i)
		}
	}
	return more
}

func (r *reader) applyVersion(to *record, d *frame.Delivery) (more bool) {
	last := len(to.versions) - 1
	to.change(0, d)
	before := &to.versions[last].message
	switch q := r.lookup; {
	case q == nil:
		if r.keeps(serial.Parse(before.Edit.Version)) {
			return true
		}
	case q.What == frame.LookupVersions:
		if r.skipped >= q.After {
			r.bytes += entryCost + messageSize(before)
			return len(to.versions) <= resultLimit(q.Limit) && r.bytes <= resultBytes
		}
		r.skipped++
	}
	to.versions = slices.Delete(to.versions, last, last+1)
	return true
}

// keeps reports whether the version from a publish is kept when there are later ones.
func (r *reader) keeps(at serial.Stamp) bool {
	return r.buf.at(at) != nil || !r.from.IsZero() && !at.Less(r.from)
}

func (r *reader) applyNote(to *record, d *frame.Delivery, i int) (more bool) {
	m, q := &d.Messages[i], r.lookup
	switch {
	case q == nil || q.What != frame.LookupAnnotations:
		to.summary.Take(m)
		return true
	case r.skipped < q.After:
		r.skipped++
		return true
	}
	to.annotations = append(to.annotations, messageRef{r.buf.addVisible(d, 0), i})
	more = len(to.annotations) <= resultLimit(q.Limit) && r.bytes <= resultBytes
	r.bytes += entryCost + messageSize(m)
	return more
}

// readHistory reads one result's worth of what a history request selects.
func readHistory(archive Source, c frame.Position, asked *Read) (*Page, error) {
	q, upTo := asked.history, asked.upTo
	r := newReader(archive, c, upTo)
	r.current = !q.Raw
	span := StoredRange{After: serial.Parse(q.After), Until: upTo, Backwards: q.Backwards, SkipAppends: !q.Raw}
	span.OnlyMessages = q.Of == frame.OnlyMessages
	if q.StartMs > 0 { // a serial is no older than its publish
		span.After = serial.Max(span.After, serial.Point(q.StartMs-1))
	}
	until := func(p serial.Stamp) {
		if span.Until.IsZero() || p.Less(span.Until) {
			span.Until = p
		}
	}
	if q.Until != "" {
		until(serial.Parse(q.Until))
	}
	if q.EndMs > 0 {
		until(r.boundOfTime(max(q.EndMs, asked.reach), q.EndMs, asked.nowMs))
	}
	if span.Until.IsZero() && (q.Until != "" || q.EndMs > 0) {
		return r.page(nil, false) // the range ends before all publishes
	}
	limit := resultLimit(q.Limit)
	var window []serial.Stamp
	items, bytes, cut := 0, 0, false
	var found Persist
	err := archive.Read(c, span, func(at serial.Stamp, data []byte) bool {
		found.Bytes += int64(len(data))
		if asked.keep.Count > 0 && q.After != "" && !IsAppend(data) { // only trimmedAfter needs the count
			found.Count++
		}
		if skipped(q, data) {
			return true
		}
		d := r.decode(data)
		switch {
		case d == nil:
			return false
		case q.StartMs > 0 && d.TimeMs < q.StartMs:
			r.older = serial.Max(r.older, at)
			return true
		case len(d.Messages)+len(d.Presence) == 0, q.EndMs > 0 && d.TimeMs > q.EndMs:
			return true
		case items >= limit || bytes >= resultBytes:
			cut = true
			return false
		}
		items += len(d.Messages) + len(d.Presence)
		bytes += len(data)
		window = append(window, at)
		r.all[at] = d
		return true
	})
	r.err = cmp.Or(r.err, err)
	if q.After != "" {
		all := !cut && q.Until == "" && q.StartMs == 0 && q.EndMs == 0
		r.gap = r.trimmedAfter(serial.Parse(q.After), asked, found, all)
		if r.gap && asked.byTime {
			r.gap = r.trimmedSince(asked, found, !cut && q.Until == "" && q.EndMs == 0)
		}
	} else if q.Losses {
		r.gap = !archive.Trimmed(c).IsZero()
	}
	if r.err != nil || len(window) == 0 {
		return r.page(window, cut)
	}
	if !q.Raw {
		first, last := window[0], window[len(window)-1]
		if q.Backwards {
			first, last = last, first
		}
		r.arrange()
		r.changes(first, last)
		return r.page(window, cut)
	}
	var of []serial.Stamp
	for _, at := range window { // appends and annotations carry the state of their messages
		for _, one := range targets(r.all[at].Messages) {
			if !slices.Contains(of, one) {
				of = append(of, one)
			}
		}
	}
	r.messages(of)
	return r.page(window, cut)
}

// trimmedAfter reports whether publishes after a stamp may have been removed by the limits of Persist. found is what the disk has after the
// stamp, if all is set.
func (r *reader) trimmedAfter(after serial.Stamp, asked *Read, found Persist, all bool) bool {
	if last := r.archive.Trimmed(r.channel); !last.IsZero() {
		return after.Less(last)
	}
	tooMany := asked.keep.mayBeReached(found, all)
	if !tooMany && !after.Less(asked.oldest) {
		return false
	}
	// The oldest are removed first. Nothing is missing if a publish at or before the stamp remains, or if the next one directly follows it.
	joins := false
	err := r.archive.Read(r.channel, StoredRange{Until: after, Backwards: true}, func(serial.Stamp, []byte) bool { joins = true; return false })
	if err == nil && !joins {
		err = r.archive.Read(r.channel, StoredRange{After: after}, func(_ serial.Stamp, data []byte) bool {
			d := r.decode(data)
			joins = d != nil && !after.Less(serial.Parse(d.Prev))
			return false
		})
	}
	r.err = cmp.Or(r.err, err)
	return !joins
}

// mayBeReached reports whether a channel may have reached its limit of messages or bytes. The arguments are those of trimmedAfter.
func (p *Persist) mayBeReached(found Persist, all bool) bool {
	return p.Count > 0 && (!all || found.Count >= p.Count) || p.Bytes > 0 && (!all || found.Bytes >= p.Bytes/2)
}

// skipped reports, without decoding, whether a query excludes the kind of a publish.
func skipped(q *frame.History, data []byte) bool {
	presence := frame.IsPresence(data)
	return q.Of == frame.OnlyMessages && presence || q.Of == frame.OnlyPresence && !presence || !q.Raw && frame.StoredEdits(data)
}

// targets returns the publishes whose messages are appended to or annotated.
func targets(messages []frame.Message) (list []serial.Stamp) {
	if !frame.Edits(messages) {
		return nil
	}
	for i := range messages {
		e := messages[i].Edit
		if e.Action == frame.MessageUpdate || e.Action == frame.MessageDelete {
			continue
		}
		if of := serial.PublishOf(e.Serial); !slices.Contains(list, of) {
			list = append(list, of)
		}
	}
	return list
}

// readMessages reads the publishes of messages that are to be changed. It keeps their versions from the stamp from on, which clients may still
// resume.
func readMessages(archive Source, c frame.Position, serials []string, from, upTo serial.Stamp) (*Page, error) {
	r := newReader(archive, c, upTo)
	r.from = from
	var of []serial.Stamp
	for _, message := range serials {
		if at := serial.PublishOf(message); !slices.Contains(of, at) {
			of = append(of, at)
		}
	}
	r.messages(of)
	return r.page(nil, false)
}

// readLookup reads what a Lookup selects.
func readLookup(archive Source, c frame.Position, q *frame.Lookup, upTo serial.Stamp) (*Page, error) {
	r := newReader(archive, c, upTo)
	r.lookup, r.current = q, q.What != frame.LookupVersions && q.What != frame.LookupAnnotations
	r.messages([]serial.Stamp{serial.PublishOf(q.Serial)})
	return r.page(nil, false)
}

// ReadRecent reads a channel's publishes after a Unix time, oldest first, as far as they fit in memory.
func ReadRecent(archive Source, c frame.Position, unixMs int64) ([]*frame.Delivery, error) {
	r := newReader(archive, c, serial.Stamp{})
	var list []*frame.Delivery
	bytes := 0
	err := archive.Read(c, StoredRange{After: serial.Point(unixMs), Backwards: true}, func(_ serial.Stamp, data []byte) bool {
		if bytes += len(data); len(list) > 0 && (bytes > historyBytes || len(list) == historyIDs) {
			return false
		}
		d := r.decode(data)
		if d != nil {
			list = append(list, d)
		}
		return d != nil
	})
	slices.Reverse(list)
	return list, cmp.Or(r.err, err)
}
