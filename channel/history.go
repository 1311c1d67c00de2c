package channel

import (
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"innkeeper/channel/frame"
)

const (
	// historyBytes is what one channel keeps of its messages at most, by estimate. The oldest go first.
	historyBytes = 4 << 20
	// largeBytes is the payload size above which a delivery is large. A history has room for historyLarge of its largest one.
	largeBytes   = 64 << 10
	historyLarge = 16
	// historyIDs is how many ids of publishes a channel knows again at most, those whose messages are gone included.
	historyIDs = 1 << 16
	// indexFrom is from how many publishes on ids are looked up in a map.
	indexFrom = 16
	// entryCost is what a publish takes beside its texts and payloads.
	entryCost = 256
	// messageCost is what a message takes beside its texts and payload.
	messageCost = 128
	// editCost is what an Edit takes beside its longer texts.
	editCost = 320
	// expirySlack is the part of the retention by which entries may outlive it, so that a busy channel does not wake up
	// for each of them.
	expirySlack = 8
)

// history is what a channel keeps of its publishes for as long as its retention: the Deliveries, which are
// immutable and either shared with those who sent them or packed, and the ids by which a retried publish is recognized. When the
// messages take too much room the oldest are let go and only their ids stay, as they do for a while when messages are too
// old.
//
// Publishes behind shown are not to be seen yet: they wait for the replicas.
type history struct {
	entries []entry // in order of serial
	first   uint64  // number of entries[0], counted over the life of the history
	shown   int     // entries that may be seen
	packTo  uint64  // number of the first entry that pack has not looked at
	bytes   int
	largest int               // size of the largest large entry since entries was last empty
	index   map[uint64]uint64 // hash of id → number; nil while there are few
	old     *knownIDs         // ids of publishes that are not in entries any more; nil when there are none
	waits   []wait            // answers that are due when their publish is shown
	safe    Stamp             // publishes up to here may be shown
	last    Stamp             // of the last publish that was added
	turns   turns             // nil unless owners before, of whose histories there is no copy, may have taken publishes
	acks    []ack             // of each copy, while there are several
	older   *history          // messages that are not in entries any more and that clients change; nil when there are none
	stream  *stream           // nil unless the channel has an epoch or idempotency keys

	survivors map[string]*entry // by serial: messages that are not in entries any more, while changes of them are; see survivors.go
}

type entry struct {
	kept   *frame.Delivery // read it through delivery
	packed string          // empty unless the entry is packed; see packed.go
	key    uint64          // hash of its id
	stamp  Stamp
	at     time.Duration
	size   int
	extra  *extra // nil for almost all
}

// same says whether a publish with the entry's id is the entry's. An id that is made of the publisher's connection id is
// that connection's alone: others cannot take it away by using it first.
func (e *entry) same(p *frame.Publish) bool {
	id, conn := e.ids()
	return conn == p.ConnID || !ownID(conn, id) && !ownID(p.ConnID, p.ID)
}

func ownID(conn, id string) bool {
	return conn != "" && len(id) > len(conn) && id[len(conn)] == ':' && id[:len(conn)] == conn
}

// await keeps a publisher's wait; from 0 nobody waits.
func (h *history) await(w wait) {
	if w.from != 0 {
		h.waits = append(h.waits, w)
	}
}

// wait is a publisher that is answered when a publish can be seen.
type wait struct {
	number uint64
	from   Gateway
	req    uint64
	reply  *frame.Published // nil: the answer is that of the publish itself
	repeat bool             // the request repeats that publish
}

// deliverySize is what a Delivery takes in memory, by estimate.
func deliverySize(d *frame.Delivery) int {
	n := entryCost + messagesSize(d.Messages)
	for i := range d.Presence {
		n += d.Presence[i].Size()
	}
	return n
}

// largeSize returns the deliverySize of a large delivery, and 0 for any other. Retention follows the messages themselves and not the
// app's size limit, so that owners and replicas keep the same ones.
func largeSize(d *frame.Delivery) int {
	if frame.Size(d.Messages) > largeBytes {
		return deliverySize(d)
	}
	return 0
}

func messagesSize(messages []frame.Message) (n int) {
	for i := range messages {
		n += messageSize(&messages[i])
	}
	return n
}

func messageSize(m *frame.Message) int {
	n := messageCost + len(m.ID) + len(m.Name) + len(m.ClientID) + len(m.Encoding) + len(m.Data) + len(m.Extras)
	if e := m.Edit; e != nil {
		n += editCost + len(e.Description) + len(e.Metadata) + len(e.Summary)
		if e.Whole != nil {
			n += messageSize(e.Whole)
		}
	}
	return n
}

// find gives the entry of an id, nil when there is none. A publish without an id is never known again.
func (h *history) find(id string) (*entry, uint64) {
	if id == "" {
		return nil, 0
	}
	if h.index != nil {
		if n, ok := h.index[xxhash.Sum64String(id)]; ok {
			if e := &h.entries[n-h.first]; e.hasID(id) {
				return e, n
			}
		}
		return nil, 0
	}
	for i := len(h.entries) - 1; i >= 0; i-- {
		if h.entries[i].hasID(id) {
			return &h.entries[i], h.first + uint64(i)
		}
	}
	return nil, 0
}

// add appends a publish that is not shown yet and lets go what there is no room for. The stamp of the last messages
// let go is returned, zero when there are none.
func (h *history) add(stamp Stamp, at time.Duration, d *frame.Delivery) (lost Stamp) {
	e := entry{kept: d, key: xxhash.Sum64String(d.ID), stamp: stamp, at: at, size: deliverySize(d)}
	if len(h.entries) == 0 {
		h.largest = 0
	}
	h.largest = max(h.largest, largeSize(d))
	h.entries = append(h.entries, e)
	h.last = stamp
	h.bytes += e.size
	h.observe(streamRecord{d, stamp})
	if h.index != nil {
		h.index[e.key] = h.first + uint64(len(h.entries)-1)
	} else if len(h.entries) > indexFrom {
		h.index = make(map[uint64]uint64, 2*indexFrom)
		for i := range h.entries {
			h.index[h.entries[i].key] = h.first + uint64(i)
		}
	}
	n, bytes := 0, h.bytes
	for ; bytes > max(historyBytes, historyLarge*h.largest) && n < h.shown; n++ {
		bytes -= h.entries[n].size
		lost = h.entries[n].stamp
		h.remember(&h.entries[n])
	}
	h.drop(n)
	h.pack()
	if over := len(h.entries) + h.old.len() - historyIDs; over > 0 {
		ids := min(over, h.old.len())
		h.forgetIDs(ids)
		if over -= ids; over > 0 && over <= h.shown {
			lost = maxStamp(lost, h.entries[over-1].stamp)
			h.drop(over)
		}
	}
	return lost
}

// cut forgets all entries behind a stamp.
func (h *history) cut(after Stamp) {
	n := len(h.entries)
	for ; n > 0 && after.less(h.entries[n-1].stamp); n-- {
		h.bytes -= h.entries[n-1].size
	}
	clear(h.entries[n:])
	h.entries, h.last, h.shown = h.entries[:n], after, min(h.shown, n)
	h.truncateStream(after)
	if h.index != nil {
		clear(h.index)
		for i := range h.entries {
			h.index[h.entries[i].key] = h.first + uint64(i)
		}
	}
}

// drop forgets the first n entries.
func (h *history) drop(n int) {
	h.stream.left(h.entries[:n])
	for i := range n {
		e := &h.entries[i]
		h.outlive(e, h.first+uint64(n))
		h.bytes -= e.size
		if h.index != nil && h.index[e.key] == h.first+uint64(i) {
			delete(h.index, e.key)
		}
		*e = entry{}
	}
	h.entries = h.entries[n:] // append moves what is left when the room behind it is used up
	h.first += uint64(n)
	h.shown -= n
	if len(h.entries) == 0 {
		h.entries, h.index = nil, nil // an idle stream can outlive its messages by weeks
	}
}

// expire forgets what was published at or before a time, and returns the stamp of the last of it, zero for nothing. Ids by
// which connections may say it again stay unless it was published at or before known.
func (h *history) expire(before, known time.Duration) (gone Stamp) {
	n := 0
	for ; n < h.shown && h.entries[n].at <= before; n++ {
		e := &h.entries[n]
		gone = e.stamp
		if _, conn := e.ids(); e.at > known && conn != "" && e.presence() == nil {
			h.remember(e)
		}
	}
	h.drop(n)
	h.expireIDs(known)
	return gone
}

// fresh says that expire would find nothing.
func (h *history) fresh(before, known time.Duration) bool {
	return (len(h.entries) == 0 || h.entries[0].at > before) && (h.old == nil || h.old.list[0].at > known)
}

// empty says that nothing is left of it.
func (h *history) empty() bool {
	return len(h.entries) == 0 && h.old == nil && h.older == nil && h.stream == nil
}

// has reports whether a publish with this stamp is kept.
func (h *history) has(p Stamp) bool {
	if h == nil {
		return false
	}
	_, found := slices.BinarySearchFunc(h.entries, p, func(e entry, p Stamp) int {
		switch {
		case e.stamp.less(p):
			return -1
		case p.less(e.stamp):
			return 1
		}
		return 0
	})
	return found
}

// visible is the part that may be seen.
func (h *history) visible() []entry {
	if h == nil {
		return nil
	}
	return h.entries[:h.shown]
}

func maxStamp(p, q Stamp) Stamp {
	if p.less(q) {
		return q
	}
	return p
}

// expireHistory forgets what is older than the retention.
func (s *State) expireHistory(now Moment) {
	h := s.past
	if h == nil {
		return
	}
	if h.older != nil {
		if s.profile.Persist == (Persist{}) {
			h.leaveDisk()
		}
		h.forgetOlder(now.Since - olderKept)
	}
	if now.Age >= s.profile.idRetention() {
		h.turns = nil // nothing is retried any more that an owner before may have accepted
	}
	before, known := now.Since-s.profile.Retention, now.Since-s.profile.idRetention()
	if !h.fresh(before, known) {
		s.expired = maxStamp(s.expired, h.expire(before, known))
	}
	h.expireStream(now.UnixMs)
	s.scheduleStream(now)
	if h.empty() {
		s.past = nil
	}
}

// covers reports that whoever has seen all up to p would miss nothing with what the history holds.
func (s *State) covers(p Stamp) bool {
	return p != (Stamp{}) && !p.less(s.since) && !p.less(s.expired)
}

// recall answers a History. It neither opens the channel nor keeps it open, and what it names changes nothing: After may be
// what a client claims to have seen.
func (s *State) recall(now Moment, in *Input) Effect {
	q := in.History
	if !now.Leased || s.waiting {
		return Effect{To: in.From, Message: &frame.HistoryResult{Req: q.Req, Refusal: frame.NotOwner}}
	}
	s.expireHistory(now)
	after, until := parseSerial(q.After), parseSerial(q.Until)
	complete := q.After == "" || s.covers(after) && (q.Backwards || s.vouches(after))
	r := &frame.HistoryResult{Req: q.Req, Serial: s.shown.serial(s.profile.Series), Complete: complete}
	if in.Page != nil {
		return s.recallStored(now, in, after, until, r)
	}
	pick := picker{q: q, h: s.past, after: after, until: until, r: r, stored: now.Disk != nil}
	var survivors []entry
	if !q.Raw && now.Disk == nil {
		survivors = s.past.surviving()
	}
	if now.Disk == nil && !s.profile.Mutable && len(survivors) == 0 && (q.Backwards || !q.Raw) {
		survivors = s.beforeEntries(now)
	}
	list := s.past.visible()
	for i := range len(survivors) + len(list) {
		if q.Backwards {
			i = len(survivors) + len(list) - 1 - i
		}
		from := survivors
		if i >= len(survivors) {
			i, from = i-len(survivors), list
		}
		if !pick.take(&from[i]) {
			break
		}
	}
	if now.Disk != nil && (pick.lacks || s.isBefore(q, after, r.More) || s.missesRecovered(now.Disk, after)) {
		return Effect{To: in.From, Read: s.readHistory(now, q)}
	}
	return Effect{To: in.From, Message: r}
}

// The bounds of one HistoryResult.
const (
	resultMessages = 1000
	resultBytes    = 256 << 10
)

// limitOf is the number of messages that a question asks for.
func limitOf(asked int) int {
	if asked < 1 || asked > resultMessages {
		return resultMessages
	}
	return asked
}

// picker gathers the Deliveries of a HistoryResult.
type picker struct {
	q            *frame.History
	h            *history
	after, until Stamp
	r            *frame.HistoryResult
	messages     int
	bytes        int
	stored       bool // messages that are not here may be on disk
	lacks        bool // one of those would have been needed

	summaries map[string]*frame.Edit // by message: the annotation that brings it
}

// take looks at one entry; false: there is no more to be had.
func (p *picker) take(e *entry) bool {
	q := p.q
	switch {
	case q.Of == frame.OnlyMessages && !e.hasMessages(), q.Of == frame.OnlyPresence && len(e.presence()) == 0:
		return true
	case !p.after.less(e.stamp):
		return !q.Backwards
	case q.Until != "" && p.until.less(e.stamp):
		return q.Backwards
	case q.StartMs > 0 && e.timeMs() < q.StartMs, q.EndMs > 0 && e.timeMs() > q.EndMs:
		return true
	}
	var d *frame.Delivery
	if q.Raw {
		p.lacks = p.lacks || p.stored && p.h.lacks(e)
		d = p.h.retold(e)
	} else {
		d = p.h.present(e)
	}
	if d == nil || len(d.Messages)+len(d.Presence) == 0 {
		return true // a change, which shows where the message is; or not kept
	}
	if p.messages >= limitOf(q.Limit) || p.bytes >= resultBytes {
		p.r.More = true
		return false
	}
	p.messages += len(d.Messages) + len(d.Presence)
	if d == e.kept {
		p.bytes += e.size
	} else {
		p.bytes += deliverySize(d) // an append comes with all of its message
	}
	if q.Raw {
		p.summarizeOnce(d)
	}
	p.r.Deliveries = append(p.r.Deliveries, d)
	return true
}

// pending reports publishes that wait for their copy.
func (h *history) pending() bool { return h != nil && h.shown < len(h.entries) }

// ripe reports publishes that waited and may be shown.
func (h *history) ripe() bool { return h.pending() && !h.safe.less(h.entries[h.shown].stamp) }

// release shows what has a copy now: it is delivered and its publishers are answered.
func (s *State) release(effects []Effect) []Effect {
	h := s.past
	for h.ripe() {
		e := &h.entries[h.shown]
		number := h.first + uint64(h.shown)
		h.shown++
		s.shown = maxStamp(s.shown, e.stamp)
		effects = s.deliver(h.reveal(h.shown-1), effects)
		left := h.waits[:0]
		for _, w := range h.waits {
			switch {
			case w.number != number:
				left = append(left, w)
			case w.reply != nil:
				effects = append(effects, Effect{To: w.from, Message: w.reply})
			case w.repeat:
				effects = append(effects, Effect{To: w.from, Message: dropped(published(w.req, e.delivery()))})
			default:
				effects = append(effects, Effect{To: w.from, Message: published(w.req, e.delivery())})
			}
		}
		clear(h.waits[len(left):])
		h.waits = left
	}
	return effects
}
