package channel

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// Persist says what a channel keeps on disk: publishes up to an age, and no more than so many of them or so many bytes. A bound of 0
// is none; the zero Persist keeps nothing there.
type Persist struct {
	Age   time.Duration
	Count int64
	Bytes int64
	Last  time.Duration // the newest message stays up to this age, with its changes, whatever the others say
}

// Archive keeps publishes on this node's disk. Its methods may be called from any goroutine. What other nodes have is read there, too; an
// error means that they cannot be reached at the moment, or that the right one is still to be found ([UnlocatedError]): then reading begins
// anew. When this node's own disk fails the node ends, and nothing is called back.
type Archive interface {
	// Write keeps publishes of a channel, in place of those that are there under the same stamps. It never blocks. done is called
	// from another goroutine when they are on disk, in the order of the calls.
	Write(c frame.Position, keep Persist, list []Stored, done func())
	// Read gives publishes in order until yield says false. data is valid during the call only.
	Read(c frame.Position, r StoredRange, yield func(at Stamp, data []byte) bool) error
	// Changes gives the publishes that change those from one stamp to another, both included: by what they change, then in order.
	Changes(c frame.Position, from, to Stamp, yield func(of, at Stamp, data []byte) bool) error
	// Trimmed is the last publish of a channel that was removed for its age or because there were too many; zero: none, or it is not known.
	Trimmed(c frame.Position) Stamp
	// Sent is up to where rules have sent the messages of a channel to their targets, as far as the disk knows; zero: unknown.
	Sent(c frame.Position) Stamp
	// Since says since when the disk has all that was acknowledged in a partition while this node was in sync; zero: unknown.
	// It is known without reading the disk.
	Since(layout uint64, part uint32) Stamp
	// CompleteSince is Since if reads are known to return everything that was acknowledged after it. It is zero while they may not, because
	// the disk is unverified and a member that it must be compared with is unreachable.
	CompleteSince(layout uint64, part uint32) Stamp
	// SetSince says that the disk gets all that is acknowledged behind a stamp, and that others have what was before, as far as it is kept. done, unless it is nil, is called from another goroutine when that can be read here, be it from those nodes. It is on disk
	// before anything that is written later.
	SetSince(layout uint64, part uint32, since Stamp, from []Holders, done func())
	// Verify says that this node takes over a partition with the messages on its own disk. If an earlier process wrote them, the disk may be
	// stale: the archive then merges the partition from the other nodes, and includes them in reads until it has. It never blocks.
	Verify(layout uint64, part uint32)
	// Flush calls done when everything is on disk that was written before.
	Flush(done func())
	// Refusal says why new publishes of an app cannot be stored now, or is frame.Accepted. It is asked at each step of a channel.
	Refusal(app string) frame.Refusal
	// FullAt reports whether another node's disk is full. It is asked for each replica.
	FullAt(node string) bool
}

// ErrDamaged is wrapped by the error of an Archive that may have lost messages of a channel and has not found another copy.
var ErrDamaged = errors.New("no intact copy is reachable")

// UnlocatedError says that an Archive does not know yet which other node has what is to be read. It comes at once.
type UnlocatedError struct {
	Nodes []string        // that may have it
	Known <-chan struct{} // closed when that is known; nil: it will not be
}

// Error implements error.
func (e *UnlocatedError) Error() string {
	return "they are on the disks of " + strings.Join(e.Nodes, ", ") + ", which cannot be reached"
}

// Holders are nodes each of which has all messages of a partition on disk. That may be one of the layout before: then they are asked for a
// range of channels.
type Holders struct {
	Layout      uint64
	Part        uint32
	First, Last uint64 // hashes of the channels
	Nodes       []string
	// Spares have those messages too, except for recent ones that the asking node has itself. It may be one of them.
	Spares []string `json:",omitempty"`
}

// Stored is one publish for an Archive.
type Stored struct {
	At   Stamp
	Of   []Stamp // publishes that it changes
	Data []byte  // nil: it is to be removed
	Sent bool    // no publish: rules have sent all messages up to At to their targets
}

// StoredRange is a part of a channel's publishes. The zero StoredRange is all of them.
type StoredRange struct {
	After     Stamp // without this one and those before it
	Until     Stamp // with this one, and without those behind it; zero: no bound
	Backwards bool  // the newest first
	// Complete makes the read fail, for a limited time, while a node that may have acknowledged publishes is expected to return.
	Complete bool
}

// storedOf is a publish as it goes to an Archive. The channel is said by its place there.
func storedOf(d *frame.Delivery) Stored {
	out := Stored{At: serial.Parse(d.Serial)}
	if frame.Edits(d.Messages) {
		for i := range d.Messages {
			if of := serial.PublishOf(d.Messages[i].Edit.Serial); !of.IsZero() && !slices.Contains(out.Of, of) {
				out.Of = append(out.Of, of)
			}
		}
	}
	bare := *d
	bare.App, bare.Name, bare.Trace = "", "", nil
	out.Data = frame.AppendToGateway(nil, &bare)
	return out
}

// stored is storedOf in a format that every node which may still join the cluster can read.
func (h *Host) stored(d *frame.Delivery) Stored {
	if h.cfg.Level != nil {
		d = frame.Downgrade(d, h.cfg.Level)
	}
	return storedOf(d)
}

// Restore makes a publish that was read from an Archive ready for another one.
func Restore(data []byte) (Stored, error) {
	m, err := frame.DecodeToGateway(data)
	if err != nil {
		return Stored{}, err
	}
	d, ok := m.(*frame.Delivery)
	if !ok {
		return Stored{}, frame.ErrFrame
	}
	return storedOf(complete(d)), nil
}

// page is a part of a channel's past as it was read from disk.
type page struct {
	upTo    Stamp    // what may be seen up to here was looked at; nothing behind it is in the page
	window  []Stamp  // the publishes that were asked for, in the order asked for
	past    *history // these, what they change, and what these messages have become
	skipped int      // versions or annotations of the message that a Lookup is about and does not ask for: they are not in past
	cut     bool     // there is more behind the window
	gap     bool     // what followed on History.After may have been removed
}

// reader reads one page. Changes of its messages are applied as they are read, and only those versions stay that the page is for: a message may
// have been changed many thousand times.
type reader struct {
	archive Archive
	channel frame.Position
	upTo    Stamp // zero: no bound
	all     map[Stamp]*frame.Delivery
	past    *history      // of all, when no more come
	from    Stamp         // versions that publishes from here on made stay; zero: those of publishes in the page alone
	lookup  *frame.Lookup // what the page is to answer; nil: something else
	skipped int           // as in page
	bytes   int           // of the versions or annotations for the Lookup, without the last one
	gap     bool
	err     error
}

func newReader(archive Archive, c frame.Position, upTo Stamp) *reader {
	return &reader{archive: archive, channel: c, upTo: upTo, all: map[Stamp]*frame.Delivery{}}
}

// decode reads a publish; nil when it cannot be read.
func (r *reader) decode(data []byte) *frame.Delivery {
	m, err := frame.DecodeToGateway(data)
	d, ok := m.(*frame.Delivery)
	if err != nil || !ok {
		r.err = cmp.Or(r.err, err, error(frame.ErrFrame))
		return nil
	}
	d.App, d.Name = r.channel.App, r.channel.Name
	return complete(d)
}

func (r *reader) page(window []Stamp, cut bool) (*page, error) {
	if r.past == nil {
		r.arrange()
	}
	return &page{upTo: r.upTo, window: window, past: r.past, skipped: r.skipped, cut: cut, gap: r.gap}, r.err
}

// arrange puts the publishes of the page in order.
func (r *reader) arrange() {
	r.past = historyOf(slices.SortedFunc(maps.Values(r.all), func(a, b *frame.Delivery) int {
		return cmp.Compare(frame.SerialPosition(a.Serial), frame.SerialPosition(b.Serial))
	}), 0)
}

// find reads one publish, unless it is there already. It is false when there is none.
func (r *reader) find(at Stamp) bool {
	if at.IsZero() || !r.upTo.IsZero() && r.upTo.Less(at) {
		return false
	}
	if r.all[at] == nil {
		err := r.archive.Read(r.channel, StoredRange{Until: at, Backwards: true}, func(found Stamp, data []byte) bool {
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

// messages completes the page with the publishes of some messages, and what has become of them.
func (r *reader) messages(of []Stamp) {
	of = slices.DeleteFunc(of, func(at Stamp) bool { return !r.find(at) })
	r.arrange()
	for _, at := range of {
		r.changes(at, at)
	}
}

// changes applies what has changed the publishes from one stamp to another, those that are in the page.
func (r *reader) changes(from, to Stamp) {
	err := r.archive.Changes(r.channel, from, to, func(of, at Stamp, data []byte) bool {
		if r.past.at(of) == nil || !r.upTo.IsZero() && r.upTo.Less(at) {
			return true
		}
		d := r.decode(data)
		return d != nil && r.apply(of, d)
	})
	r.err = cmp.Or(r.err, err)
}

// apply does what a publish does to the messages of one in the page. It is false when the page has all that it is for.
func (r *reader) apply(of Stamp, d *frame.Delivery) (more bool) {
	more = true
	for i := range d.Messages {
		edit := d.Messages[i].Edit
		if edit == nil {
			continue
		}
		e, index := r.past.created(edit.Serial)
		if e == nil || e.stamp != of {
			continue
		}
		if r.lookup != nil {
			if _, asked := r.past.created(r.lookup.Serial); index != asked {
				continue
			}
		}
		switch to := e.recordOf(index, 0); {
		case !edit.Annotates():
			more = r.applyVersion(to, d)
		case edit.Type != "": // else it was deleted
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
			return len(to.versions) <= limitOf(q.Limit) && r.bytes <= resultBytes
		}
		r.skipped++
	}
	to.versions = slices.Delete(to.versions, last, last+1)
	return true
}

// keeps says whether the version that a publish made stays when there are later ones.
func (r *reader) keeps(at Stamp) bool {
	return r.past.at(at) != nil || !r.from.IsZero() && !at.Less(r.from)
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
	to.notes = append(to.notes, place{r.past.show(d, 0), i})
	more = len(to.notes) <= limitOf(q.Limit) && r.bytes <= resultBytes
	r.bytes += entryCost + messageSize(m)
	return more
}

// clockSlack is by how much the clock may have gone back while a channel's serials went on.
const clockSlack = time.Minute

// readHistory reads what a History asks for, as far as one answer goes.
func readHistory(archive Archive, c frame.Position, asked *reading) (*page, error) {
	q, upTo := asked.history, asked.upTo
	r := newReader(archive, c, upTo)
	span := StoredRange{After: serial.Parse(q.After), Until: upTo, Backwards: q.Backwards}
	if q.StartMs > 0 { // a serial is no older than its publish
		span.After = serial.Max(span.After, serial.Point(q.StartMs-1))
	}
	until := func(p Stamp) {
		if span.Until.IsZero() || p.Less(span.Until) {
			span.Until = p
		}
	}
	if q.Until != "" {
		until(serial.Parse(q.Until))
	}
	if q.EndMs > 0 {
		until(serial.Point(q.EndMs + clockSlack.Milliseconds()))
	}
	if span.Until.IsZero() && (q.Until != "" || q.EndMs > 0) {
		return r.page(nil, false) // until before everything
	}
	limit := limitOf(q.Limit)
	var window []Stamp
	items, bytes, cut := 0, 0, false
	var found Persist
	err := archive.Read(c, span, func(at Stamp, data []byte) bool {
		found.Count, found.Bytes = found.Count+1, found.Bytes+int64(len(data))
		if skipped(q, data) {
			return true
		}
		d := r.decode(data)
		switch {
		case d == nil:
			return false
		case len(d.Messages)+len(d.Presence) == 0, !q.Raw && frame.Edits(d.Messages),
			q.StartMs > 0 && d.TimeMs < q.StartMs, q.EndMs > 0 && d.TimeMs > q.EndMs:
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
		r.gap = r.lacksBehind(serial.Parse(q.After), asked, found, all)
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
	var of []Stamp
	for _, at := range window { // appends and annotations are told with what their messages have become
		for _, one := range targets(r.all[at].Messages) {
			if !slices.Contains(of, one) {
				of = append(of, one)
			}
		}
	}
	r.messages(of)
	return r.page(window, cut)
}

// lacksBehind says whether publishes that followed on a stamp may have been removed since they were too old or too many. found is how much
// is on disk behind the stamp, if that was all.
func (r *reader) lacksBehind(after Stamp, asked *reading, found Persist, all bool) bool {
	if last := r.archive.Trimmed(r.channel); !last.IsZero() {
		return after.Less(last)
	}
	keep := &asked.keep
	tooMany := keep.Count > 0 && (!all || found.Count >= keep.Count) || keep.Bytes > 0 && (!all || found.Bytes >= keep.Bytes/2)
	if !tooMany && !after.Less(asked.oldest) {
		return false
	}
	// The oldest go first. So nothing is missing if one is left up to the stamp, or if the next one followed on it.
	joins := false
	err := r.archive.Read(r.channel, StoredRange{Until: after, Backwards: true}, func(Stamp, []byte) bool { joins = true; return false })
	if err == nil && !joins {
		err = r.archive.Read(r.channel, StoredRange{After: after}, func(_ Stamp, data []byte) bool {
			d := r.decode(data)
			joins = d != nil && !after.Less(serial.Parse(d.Prev))
			return false
		})
	}
	r.err = cmp.Or(r.err, err)
	return !joins
}

// skipped says without reading it whether a publish is not what is asked for.
func skipped(q *frame.History, data []byte) bool {
	presence := frame.IsPresence(data)
	return q.Of == frame.OnlyMessages && presence || q.Of == frame.OnlyPresence && !presence
}

// targets are the publishes with the messages that a publish appends to or annotates.
func targets(messages []frame.Message) (list []Stamp) {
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

// readMessages reads the publishes with some messages that are to be changed. from is the first publish in memory: what it and those behind it
// made of these messages may still be told.
func readMessages(archive Archive, c frame.Position, serials []string, from, upTo Stamp) (*page, error) {
	r := newReader(archive, c, upTo)
	r.from = from
	var of []Stamp
	for _, message := range serials {
		if at := serial.PublishOf(message); !slices.Contains(of, at) {
			of = append(of, at)
		}
	}
	r.messages(of)
	return r.page(nil, false)
}

// readLookup reads what a Lookup asks for.
func readLookup(archive Archive, c frame.Position, q *frame.Lookup, upTo Stamp) (*page, error) {
	r := newReader(archive, c, upTo)
	r.lookup = q
	r.messages([]Stamp{serial.PublishOf(q.Serial)})
	return r.page(nil, false)
}

// readRecent reads the publishes of a channel behind an instant, the oldest first.
func readRecent(archive Archive, c frame.Position, unixMs int64) ([]*frame.Delivery, error) {
	r := newReader(archive, c, Stamp{})
	var list []*frame.Delivery
	bytes := 0
	err := archive.Read(c, StoredRange{After: serial.Point(unixMs), Backwards: true}, func(_ Stamp, data []byte) bool {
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
