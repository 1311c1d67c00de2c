package channel

import (
	"fmt"
	"slices"
	"sort"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"innkeeper/channel/frame"
)

// The owner's side of a stream: it assigns offsets and epochs, and answers queries.
//
// An offset is never reused within an epoch. A delivery is visible only when all in-sync replicas have it, and its mark is the stream's
// complete state, so a new owner that has an in-sync history continues exactly. In every other case it begins a new epoch.

// streams reports whether the channel's messages get offsets.
func (s *Settings) streams() bool { return s.Stream.Size > 0 && s.Stream.TTL > 0 && s.Retention > 0 }

// epochLifetime is how long an unused epoch lasts. An epoch in use is renewed after half of that time, when its tip has left the entries.
func (s *Settings) epochLifetime() time.Duration {
	return max(s.Stream.MetaTTL, s.Stream.TTL, keyLifetime, 3*s.Retention)
}

// stream returns nil if the channel has neither an epoch nor idempotency keys.
func (s *State) stream() *stream {
	if s.past == nil {
		return nil
	}
	return s.past.stream
}

// trusted reports whether the tip is known to be the latest state of its epoch. st may be nil.
func (st *stream) trusted() bool { return st != nil && st.tip.d != nil && !st.suspect }

// distrustBefore ends the epoch if its tip precedes a stamp up to which deliveries may have been lost. st may be nil.
func (st *stream) distrustBefore(lost Stamp) {
	if st != nil && st.tip.d != nil && st.tip.stamp.less(lost) {
		st.suspect = true
	}
}

// tip returns the latest delivery of the epoch, or nil if a new epoch must begin. A durable epoch ends when the channel is no longer
// persisted, because its last mark on disk would be out of date.
func (s *State) tip(now Moment) *frame.Delivery {
	if st := s.stream(); st.trusted() && (now.Disk != nil || !st.tip.d.Mark.Durable) {
		return st.tip.d
	}
	return nil
}

// mark gives a delivery the stream's current state, in a new epoch if necessary.
func (s *State) mark(now Moment, d *frame.Delivery) {
	var m frame.Mark
	if tip := s.tip(now); tip != nil {
		d.Epoch, m = tip.Epoch, *tip.Mark
	} else {
		// The series is unique per boot, and no two deliveries of a channel follow the same stamp.
		d.Epoch = strconv.FormatUint(xxhash.Sum64String(fmt.Sprintln(s.profile.Series, s.last, now.UnixMs, s.app, s.name)), 36)
	}
	m.Key, m.Floor = "", s.floor(now, &m)
	m.Durable, m.ForgetMs = now.Disk != nil, now.UnixMs+s.profile.epochLifetime().Milliseconds()
	d.Mark = &m
}

// floor returns the highest offset that is no longer part of the stream.
func (s *State) floor(now Moment, m *frame.Mark) uint64 {
	if now.UnixMs >= m.ExpiresMs {
		return m.Top
	}
	return max(m.Floor, m.Top-min(m.Top, uint64(s.profile.Stream.Size)))
}

// number applies the options of a publish to its delivery, and assigns its offsets.
func (s *State) number(now Moment, p *frame.Publish, d *frame.Delivery) {
	if frame.Edits(p.Messages) {
		return
	}
	d.Exclude = p.Exclude
	if s.profile.streams() && (!p.Ephemeral || p.IdempotencyKey != "") {
		s.mark(now, d)
	}
	if p.IdempotencyKey != "" {
		if d.Mark == nil {
			d.Mark = &frame.Mark{}
		}
		d.Mark.Key = frame.Bounded(p.IdempotencyKey)
	}
	if !s.joinsStream(p) {
		return
	}
	m := d.Mark
	d.Offset = m.Top + 1
	m.Top += uint64(len(p.Messages))
	m.ExpiresMs = now.UnixMs + s.profile.Stream.TTL.Milliseconds()
	m.Floor = s.floor(now, m)
	if p.Version > 0 {
		m.Version, m.VersionEpoch = p.Version, frame.Bounded(p.VersionEpoch)
	}
}

func (s *State) joinsStream(p *frame.Publish) bool {
	return s.profile.streams() && !p.SkipHistory && !p.Ephemeral && len(p.Messages) > 0 && !frame.Edits(p.Messages)
}

// published is the answer to the publish that made a delivery.
func published(req uint64, d *frame.Delivery) *frame.Published {
	reply := &frame.Published{Req: req, Serial: d.Serial}
	if hasState(d) && (d.Offset > 0 || d.IsEmpty() && d.Mark.Key == "") {
		reply.Offset, reply.Epoch = d.Mark.Top, d.Epoch
	}
	return reply
}

// dropped marks the answer to a publish that repeats an earlier one.
func dropped(reply *frame.Published) *frame.Published {
	reply.Dropped = true
	return reply
}

// publishedAt is the answer to a retry of a publish that has left the entries.
func (s *State) publishedAt(req uint64, serial string) *frame.Published {
	if st := s.stream(); st != nil {
		if i := logAfter(st.log, parseSerial(serial)); i > 0 {
			if d := st.log[i-1].delivery(); d.Serial == serial {
				return published(req, d)
			}
		}
	}
	return &frame.Published{Req: req, Serial: serial}
}

// superseded returns the answer to a publish that repeats an idempotency key or has a stale version, and nil for any other.
func (s *State) superseded(now Moment, p *frame.Publish) (reply *frame.Published) {
	st := s.stream()
	if st == nil || frame.Edits(p.Messages) {
		return nil
	}
	if first, repeated := st.byKey[frame.Bounded(p.IdempotencyKey)]; repeated {
		return dropped(published(p.Req, first.d))
	}
	tip := s.tip(now)
	if tip == nil || p.Version == 0 || p.Version > tip.Mark.Version || !s.joinsStream(p) ||
		p.VersionEpoch != "" && frame.Bounded(p.VersionEpoch) != tip.Mark.VersionEpoch {
		return nil
	}
	return &frame.Published{Req: p.Req, Serial: tip.Serial, Offset: tip.Mark.Top, Epoch: tip.Epoch, Dropped: true}
}

// answerWhenShown holds an answer back until the replicas have the delivery that it names.
func (s *State) answerWhenShown(to Gateway, reply *frame.Published, effects []Effect) []Effect {
	h := s.past
	if e := h.at(parseSerial(reply.Serial)); e != nil && h.number(e) >= h.first+uint64(h.shown) {
		h.await(wait{number: h.number(e), from: to, reply: reply})
		return effects
	}
	return append(effects, Effect{To: to, Message: reply})
}

// removeHistory empties the stream.
func (s *State) removeHistory(now Moment, from Gateway, p *frame.Publish, effects []Effect) []Effect {
	if !s.profile.streams() {
		return append(effects, Effect{To: from, Message: &frame.Published{Req: p.Req}})
	}
	d := &frame.Delivery{ID: p.ID, ConnID: p.ConnID}
	s.mark(now, d)
	d.Mark.Floor = d.Mark.Top
	return s.emit(now, d, false, from, p.Req, effects)
}

// useStream begins an epoch if there is none, and renews one that has used half of its lifetime. A new epoch can be announced before it is
// replicated: it has no offsets yet, and is never used again if it is lost.
func (s *State) useStream(now Moment, effects []Effect) []Effect {
	if tip := s.tip(now); !s.profile.streams() || tip != nil && now.UnixMs < s.renewAt(tip) {
		return effects
	}
	d := &frame.Delivery{}
	s.mark(now, d)
	return s.emit(now, d, false, 0, 0, effects)
}

func (s *State) renewAt(tip *frame.Delivery) int64 {
	return tip.Mark.ForgetMs - s.profile.epochLifetime().Milliseconds()/2
}

// scheduleStream sets when the stream next needs a tick. While its tip is in the entries, their expiry provides one.
func (s *State) scheduleStream(now Moment) {
	st := s.stream()
	if st == nil {
		return
	}
	st.wakeAt = 0
	consider := func(unixMs int64) {
		if at := now.Since + time.Duration(unixMs-now.UnixMs)*time.Millisecond; at > now.Since && (st.wakeAt == 0 || at < st.wakeAt) {
			st.wakeAt = at
		}
	}
	if len(st.keys) > 0 {
		consider(st.keys[0].d.TimeMs + (keyLifetime + keyLifetime/expirySlack).Milliseconds())
	}
	if st.idle() {
		consider(st.tip.d.Mark.ExpiresMs)
		consider(s.renewAt(st.tip.d))
		consider(st.tip.d.Mark.ForgetMs)
	}
}

// streamView is the visible part of a stream: the offsets above floor, up to top.
type streamView struct {
	epoch      string // empty if there is no stream
	floor, top uint64
	log        []logRecord // the deliveries with those offsets, as far as they are kept
}

func (s *State) viewStream(now Moment) (v streamView) {
	if !s.profile.streams() || s.tip(now) == nil {
		return v
	}
	h, st := s.past, s.past.stream
	shown := st.tip
	if h.pending() && !shown.stamp.less(h.entries[h.shown].stamp) {
		shown = h.lastState(h.shown)
	}
	if v.epoch = st.tip.d.Epoch; shown.d != nil {
		v.floor, v.top = s.floor(now, shown.d.Mark), shown.d.Mark.Top
		v.log = between(st.log, v.floor, v.top)
	}
	return v
}

// between returns the records that have an offset above after and up to until.
func between(log []logRecord, after, until uint64) []logRecord {
	if after >= until {
		return nil
	}
	log = log[sort.Search(len(log), func(i int) bool { return log[i].top > after }):]
	return log[:sort.Search(len(log), func(i int) bool { return log[i].offset() > until })]
}

// hasAllAfter reports whether no message after an offset is missing.
func (v streamView) hasAllAfter(offset uint64) bool {
	if offset < v.floor {
		return false
	}
	for _, r := range between(v.log, offset, v.top) {
		if r.offset() > offset+1 {
			return false
		}
		offset = r.top
	}
	return offset == v.top
}

// queryStream answers a History by offset.
func (s *State) queryStream(now Moment, from Gateway, q *frame.History, effects []Effect) []Effect {
	if !now.Leased || s.waiting {
		return append(effects, Effect{To: from, Message: &frame.HistoryResult{Req: q.Req, Refusal: frame.NotOwner}})
	}
	s.expireHistory(now)
	effects = s.useStream(now, effects)
	r := s.viewStream(now).query(q.ByOffset)
	r.Req, r.Serial = q.Req, s.shown.serial(s.profile.Series)
	return append(effects, Effect{To: from, Message: r})
}

func (v streamView) query(q *frame.OffsetQuery) *frame.HistoryResult {
	r := &frame.HistoryResult{Offset: v.top, Epoch: v.epoch}
	if v.epoch == "" || q.Since && q.Epoch != "" && q.Epoch != v.epoch {
		return r
	}
	r.Complete = !q.Since || v.hasAllAfter(q.Offset)
	after, until := v.floor, v.top
	if q.Since && q.Reverse {
		until = min(until, max(q.Offset, 1)-1)
	} else if q.Since {
		after = max(after, q.Offset)
	}
	room, bytes := uint64(limitOf(q.Limit)), 0
	if q.Limit == 0 {
		room = 0
	}
	order := slices.All[[]logRecord]
	if q.Reverse {
		order = slices.Backward[[]logRecord]
	}
	for _, record := range order(between(v.log, after, until)) {
		if r.More = room == 0 || bytes >= resultBytes; r.More {
			break
		}
		first, last := max(record.offset(), after+1), min(record.top, until)
		if r.More = last-first >= room; r.More && q.Reverse {
			first = last - room + 1
		} else if r.More {
			last = first + room - 1
		}
		d := *record.delivery()
		d.Messages, d.Offset = d.Messages[first-d.Offset:last-d.Offset+1], first
		r.Deliveries = append(r.Deliveries, &d)
		if room, bytes = room-uint64(len(d.Messages)), bytes+deliverySize(&d); r.More {
			break
		}
	}
	return r
}

// beforeEntries returns the messages that only the stream still has, for queries by serial.
func (s *State) beforeEntries(now Moment) (list []entry) {
	for _, r := range s.viewStream(now).log {
		if oldest := s.past.oldest(); oldest != (Stamp{}) && !r.stamp.less(oldest) {
			break
		}
		list = append(list, r.entry())
	}
	return list
}
