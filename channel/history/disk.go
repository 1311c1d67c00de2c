package history

import (
	"math"
	"slices"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
)

// A persisted channel has its recent publishes in memory like any other. A request that needs older ones returns a Read. The host runs it
// outside the actor, and repeats the request with the Page. Messages that are read to be changed stay in buffer.loaded for a while.

// DiskStream identifies the disk among a channel's replicas. Publishes wait for it as they do for the others.
const DiskStream = ^uint64(0)

// loadedLifetime is how long a message from disk stays in memory.
const loadedLifetime = 10 * time.Second

// Disk is the state of the disk of a persisted channel.
type Disk struct {
	Since   serial.Stamp  // it has all publishes after this one; zero if that is unknown
	Refusal frame.Refusal // why it accepts no publishes, or frame.Accepted
	// Overdraft exempts the writes of jobs from Refusal if their messages are smaller than this. Drafts and other progress need math.MaxInt.
	Overdraft int
	// Recovered is the latest publish that the disk has and memory skips, because it was merged from another node.
	Recovered serial.Stamp
}

// Refuses reports whether Refusal applies to a publish.
func (d *Disk) Refuses(p *frame.Publish) bool {
	if d.Refusal == frame.Accepted || p.Receipt == nil {
		return d.Refusal != frame.Accepted
	}
	// Appends are short too, and would use up the part of the overdraft with which questions are ended.
	isProgress := len(p.Messages) > 0 && (p.Receipt.Role == frame.RoleDraft || !p.Receipt.Role.HasPosition())
	if isProgress {
		return d.Overdraft < math.MaxInt
	}
	return frame.Size(p.Messages) >= d.Overdraft
}

// readable returns up to where publishes on disk are visible. If none is pending, that is all of them, even above the high watermark.
func (l *Log) readable() serial.Stamp {
	if l.buf.pending() {
		return l.highWatermark
	}
	return serial.Max(l.last, serial.At(1, 0))
}

// bufferOf returns a buffer of visible publishes, without derived versions.
func bufferOf(list []*frame.Delivery, at time.Duration) *buffer {
	b := &buffer{first: 1, entries: make([]entry, 0, len(list))}
	for _, d := range list {
		b.addVisible(d, at)
	}
	return b
}

// addVisible appends a visible publish and returns its number.
func (b *buffer) addVisible(d *frame.Delivery, at time.Duration) uint64 {
	b.entries = append(b.entries, entry{kept: d, stamp: serial.Parse(d.Serial), at: at, size: int32(DeliverySize(d))})
	b.released = len(b.entries)
	return b.first + uint64(b.released-1)
}

// oldest returns the stamp of the first entry, or zero. b may be nil.
func (b *buffer) oldest() serial.Stamp {
	if b == nil || len(b.entries) == 0 {
		return serial.Stamp{}
	}
	return b.entries[0].stamp
}

func countAfter(list []entry, p serial.Stamp) (n int) {
	for i := len(list) - 1; i >= 0 && p.Less(list[i].stamp); i-- {
		n++
	}
	return n
}

// needsDisk reports whether an entry appends to or annotates a message that is not in memory.
func (b *buffer) needsDisk(e *entry) bool {
	for _, of := range targets(e.delivery().Messages) {
		if b.at(of) == nil && b.loaded.at(of) == nil {
			return true
		}
	}
	return false
}

// findTarget is like findLoaded, but also finds survivors.
func (b *buffer) findTarget(serial string) (e *entry, index int) {
	if e, index = b.findLoaded(serial); e == nil {
		e = b.survivor(serial)
	}
	return e, index
}

// findLoaded is like findMessage, but also finds messages that were read from disk.
func (b *buffer) findLoaded(serial string) (e *entry, index int) {
	if e, index = b.findMessage(serial); e == nil && b != nil && b.loaded != nil {
		return b.loaded.findMessage(serial)
	}
	return e, index
}

// isLoaded reports whether findLoaded finds a message. In a persisted channel, the disk then has it too.
func (b *buffer) isLoaded(serial string) bool {
	e, _ := b.findLoaded(serial)
	return e != nil
}

// Load adds the messages that were read for a publish; see ReadForEdit.
func (l *Log) Load(env *Env, p *Page) {
	l.Expire(env)
	if l.buf == nil {
		l.buf = &buffer{first: 1}
	}
	b := l.buf
	var added []serial.Stamp
	for _, e := range p.buf.entries {
		if e.edits() || b.at(e.stamp) != nil || b.loaded.at(e.stamp) != nil {
			continue
		}
		e.at = env.Since
		b.numberVersions(&e)
		if b.loaded == nil {
			b.loaded = &buffer{first: 1}
		}
		i := len(b.loaded.entries) - countAfter(b.loaded.entries, e.stamp)
		b.loaded.entries = slices.Insert(b.loaded.entries, i, e)
		added = append(added, e.stamp)
	}
	for i := b.released; i < len(b.entries); i++ { // pending edits are not in the page
		if e := &b.entries[i]; e.edits() {
			if slices.Contains(added, serial.PublishOf(e.delivery().Messages[0].Edit.Serial)) {
				b.link(e, b.first+uint64(i))
			}
		}
	}
}

// numberVersions links the versions of an entry from disk to the publishes in memory that created them.
func (b *buffer) numberVersions(e *entry) {
	if e.extra == nil {
		return
	}
	for _, r := range e.extra.records {
		if r == nil {
			continue
		}
		for i := range r.versions {
			if by := b.at(serial.PublishOf(r.versions[i].message.Edit.Version)); by != nil {
				r.versions[i].number = b.number(by)
			}
		}
	}
}

// stopPersisting turns loaded messages into survivors where possible, because the channel is no longer persisted.
func (b *buffer) stopPersisting() {
	b.loaded.entries = slices.DeleteFunc(b.loaded.entries, func(e entry) bool {
		if e.extra == nil {
			return false
		}
		all := true
		for i, r := range e.extra.records {
			switch {
			case r == nil:
			case b.shorten(r, max(b.first, 1)): // versions that no entry created have the number 0
				b.addSurvivor(serial.OfMessage(e.delivery().Serial, i), r, e.delivery())
			default:
				all = false
			}
		}
		return all
	})
}

// expireLoaded removes the loaded messages that were read at or before a time and that no entry changes, and the versions that no entry
// created.
func (b *buffer) expireLoaded(before time.Duration) {
	b.loaded.entries = slices.DeleteFunc(b.loaded.entries, func(e entry) bool {
		if e.at <= before && !e.changedSince(b.first) {
			return true
		}
		e.trim(b.first)
		return false
	})
	if len(b.loaded.entries) == 0 {
		b.loaded = nil
	}
}

// changedSince reports whether a publish with at least this number has changed a message of the entry.
func (e *entry) changedSince(number uint64) bool {
	if e.extra == nil {
		return false
	}
	return slices.ContainsFunc(e.extra.records, func(r *record) bool {
		return r != nil && (r.versions[len(r.versions)-1].number >= number || len(r.annotations) > 0 && r.annotations[len(r.annotations)-1].number >= number)
	})
}

// trim removes the versions and annotations from publishes below a number, except the latest.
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
		r.versions = r.versions[n:] // the next reallocation frees the prefix
		r.annotations = r.annotations[max(len(r.annotations)-1, 0):]
	}
}

// Read describes what must be read from disk for a request.
type Read struct {
	history *frame.History // one of these three is set
	lookup  *frame.Lookup
	serials []string // of messages that a publish changes

	upTo   serial.Stamp // later publishes are not visible yet
	from   serial.Stamp // with serials: the oldest publish in memory; for a receipt: the latest one in memory
	keep   Persist      // with history
	oldest serial.Stamp // with history: earlier publishes may have been removed for their age
	nowMs  int64        // with history
	byTime bool         // with history; see startsByTime
	reach  int64        // with history; see SerialsReached
}

// Request returns the query that needs the page. Both results are nil if the Read is for a publish.
func (r *Read) Request() (*frame.History, *frame.Lookup) { return r.history, r.lookup }

// MaxAge returns the age at which the disk removes the publishes that a history request reads, or 0.
func (r *Read) MaxAge() time.Duration { return r.keep.Age }

// Run performs the read. It blocks, and does not touch the Log.
func (r *Read) Run(archive Source, c frame.Position) (*Page, error) {
	switch {
	case r.history != nil && r.history.ReceiptOf != "":
		return readReceipt(archive, c, r.history, r.from, r.upTo)
	case r.history != nil:
		return readHistory(archive, c, r)
	case r.lookup != nil:
		return readLookup(archive, c, r.lookup, r.upTo)
	}
	return readMessages(archive, c, r.serials, r.from, r.upTo)
}

func (l *Log) readHistory(env *Env, q *frame.History) *Read {
	r := &Read{history: q, upTo: l.readable(), keep: env.Persist, nowMs: env.UnixMs, byTime: l.startsByTime(env, q)}
	if r.keep.Age > 0 {
		r.oldest = serial.Point(env.UnixMs - r.keep.Age.Milliseconds())
	}
	return r
}

// ReadForEdit returns what must be read before a publish can change its messages, or nil if they are in memory. The channel must be
// persisted. A retry needs nothing, because it is answered as before.
func (l *Log) ReadForEdit(p *frame.Publish) *Read {
	if !frame.Edits(p.Messages) {
		return nil
	}
	var serials []string
	for i := range p.Messages {
		if target := p.Messages[i].Edit.Serial; !l.buf.isLoaded(target) {
			serials = append(serials, target)
		}
	}
	if len(serials) == 0 || l.IsRetry(p) {
		return nil
	}
	return &Read{serials: serials, from: l.buf.oldest(), upTo: l.readable()}
}

// catchUp adds the entries that have become visible since the page was read, and returns their stamps. A page can be used only once.
func (p *Page) catchUp(env *Env, from *buffer) (added []serial.Stamp) {
	b, visible := p.buf, from.visible()
	for _, newer := range visible[len(visible)-countAfter(visible, p.upTo):] {
		number := b.addVisible(newer.delivery(), env.Since)
		if e := &b.entries[b.released-1]; e.edits() {
			b.link(e, number)
			b.countAnnotations(e, number)
		}
		added = append(added, newer.stamp)
	}
	return added
}

// UseDisk must be called before each batch of a persisted channel. It extends the log's bounds to what the disk has. If the channel has
// just become persisted, it writes the retained publishes.
func (l *Log) UseDisk(env *Env, write func(Write)) {
	if since := env.Disk.Since; !since.IsZero() && since.Less(l.completeAfter) {
		l.expired, l.completeAfter = serial.Max(l.expired, l.completeAfter), since
	}
	if l.synced == env.Replicas || l.Joined(DiskStream) {
		return
	}
	for e := range l.buf.after(serial.Stamp{}) {
		write(Write{To: env.disk(), Delivery: e.Delivery, Backlog: true})
	}
	l.Join(env.Replicas, DiskStream)
}

// disk returns the set with only the disk.
func (env *Env) disk() ReplicaSet { return 1 << env.Replicas.Index(DiskStream) }
