package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/presence"
	"innkeeper/channel/serial"
)

// Remember says what is known of the channel's past although nothing of it is kept here: all publishes behind since
// were kept by this owner or those before it, and those that were are gone when they are older than the retention.
func (s *State) Remember(since Stamp, unixMs int64) {
	s.since, s.expired = since, serial.At(max(unixMs-s.profile.Retention.Milliseconds(), 0), 0)
}

// point is where a new attachment begins: below all messages to come.
func (s *State) point(now Moment) Stamp {
	if s.guessed {
		// Above the points that owners before gave, which are in no copy.
		s.shown = serial.Point(max(s.last.UnixMs(), now.UnixMs))
		s.last = s.shown
	}
	if s.last.IsZero() {
		s.last = serial.At(now.UnixMs, 0)
	}
	if s.shown.IsZero() {
		s.shown = s.last
	}
	s.guessed = false
	return s.shown
}

// publish gives the messages their serial and sends them to every gateway with subscribers, the publisher's included. A
// publish that is known is answered as it was the first time.
func (s *State) publish(x *stepper, now Moment, from Gateway, p *frame.Publish, effects []Effect) []Effect {
	s.expireHistory(now)
	if s.past != nil {
		if e, number := s.past.find(p.ID); e != nil && e.same(p) {
			if number >= s.past.first+uint64(s.past.shown) {
				s.past.waits = append(s.past.waits, wait{number: number, from: from, req: p.Req})
				return effects
			}
			return append(effects, Effect{To: from, Message: published(p.Req, e.delivery())})
		}
		if serial, known := s.past.old.find(p); known {
			return append(effects, Effect{To: from, Message: s.publishedAt(p.Req, serial)})
		}
		if reply := s.superseded(now, p); reply != nil {
			return s.answerWhenShown(from, reply, effects)
		}
	}
	if refusal := x.checkFence(p); refusal != frame.Accepted {
		return append(effects, Effect{To: from, Message: &frame.Published{Req: p.Req, Refusal: refusal}})
	}
	if s.turnPassed(now, p) {
		return append(effects, Effect{To: from, Message: &frame.Published{Req: p.Req, Refusal: frame.OutOfTurn}})
	}
	if !x.withinRate(len(p.Messages)) {
		return append(effects, Effect{To: from, Message: &frame.Published{Req: p.Req, Refusal: frame.TooFast}})
	}
	if now.Disk != nil && now.Disk.Refusal != frame.Accepted {
		return append(effects, Effect{To: from, Message: &frame.Published{Req: p.Req, Refusal: now.Disk.Refusal}})
	}
	if frame.Edits(p.Messages) {
		if refusal := s.checkEdits(p); refusal != frame.Accepted {
			return append(effects, Effect{To: from, Message: &frame.Published{Req: p.Req, Refusal: refusal}})
		}
	}
	if p.RemoveHistory {
		return s.removeHistory(now, from, p, effects)
	}
	s.occupancy.Touch(&x.occupancy)
	s.needExtras().traffic.add(now.Since, p.Messages)
	d := &frame.Delivery{ID: p.ID, ConnID: p.ConnID, Messages: p.Messages, Trace: p.Trace}
	s.number(now, p, d)
	effects = s.emit(now, d, p.Ephemeral, from, p.Req, effects)
	s.takeTurn(now, p)
	return effects
}

// published says whether a publish is known here.
func (s *State) published(p *frame.Publish) bool {
	if s.past == nil {
		return false
	}
	e, _ := s.past.find(p.ID)
	_, known := s.past.old.find(p)
	return known || e != nil && e.same(p)
}

// emit gives a Delivery its place in the channel: it is kept unless it is ephemeral, copied, sent to every gateway that
// listens, and who asked for it is answered. from is 0 when nobody did.
func (s *State) emit(now Moment, d *frame.Delivery, ephemeral bool, from Gateway, req uint64, effects []Effect) []Effect {
	prev := s.prev(now)
	s.last = s.last.Advance(now.UnixMs)
	d.App, d.Name, d.Serial, d.Prev, d.TimeMs = s.App(), s.name, s.last.Format(s.profile.Series), prev, now.UnixMs
	if d.Presence != nil {
		presence.Label(d, s.last.UnixMs())
		x := stepper{s: s, now: now, effects: effects}
		x.configure()
		s.extras.members().Record(&x.occupancy, s.presence, d.Presence, x.propose)
		effects = x.effects
		presence.AnnounceAbsent(d.Presence)
	}
	live := d
	switch {
	case frame.Edits(d.Messages):
		s.complete(d)
	case ephemeral:
		d = d.Light()
	}
	if s.keep(now, d) {
		w := wait{number: s.past.first + uint64(len(s.past.entries)-1), from: from, req: req}
		switch {
		case frame.Edits(d.Messages):
			d = s.past.keepEdit(now, s.profile.Retention)
		case ephemeral:
			s.past.entries[len(s.past.entries)-1].extra = &extra{live: live}
		}
		if to := s.places(now); to != 0 {
			effects = append(effects, Effect{Kind: Replicate, Replicas: to, Message: d})
		}
		if now.Replicas != nil && now.Replicas.Waits {
			// Nobody is told before the in-sync replicas have it too, so that nobody saw what a new owner would not know.
			s.past.await(w)
			return effects
		}
		s.past.safe = s.last
		if len(s.past.entries)-s.past.shown > 1 {
			s.past.await(w)
			return s.release(effects)
		}
		s.past.shown++
		live = s.past.reveal(s.past.shown - 1)
	}
	s.shown = s.last
	effects = s.deliver(live, effects)
	if from == 0 {
		return effects
	}
	// The answer comes last: a publisher that reads it knows the message to be on its way everywhere.
	return append(effects, Effect{To: from, Message: published(req, d)})
}

// prev is the position of the publish before the one to come, or where the channel stands when there was none.
func (s *State) prev(now Moment) string {
	if s.past != nil && len(s.past.entries) > 0 {
		if e := &s.past.entries[len(s.past.entries)-1]; e.stamp == s.last {
			return frame.SerialPosition(e.delivery().Serial)
		}
	}
	return s.point(now).Position()
}

// keep adds a publish to the history, unless none is kept.
func (s *State) keep(now Moment, d *frame.Delivery) bool {
	if s.profile.Retention <= 0 {
		s.since = s.last
		return false
	}
	if s.past == nil {
		s.past = &history{first: 1}
	}
	s.since = serial.Max(s.since, s.past.add(s.last, now.Since, d))
	return true
}

func (s *State) deliver(d *frame.Delivery, effects []Effect) []Effect {
	s.occupancy.Receivers(func(to Gateway) { effects = append(effects, Effect{To: to, Message: d}) })
	return effects
}

func (x *stepper) publish(in *Input) {
	x.effects = x.s.publish(x, x.now, in.From, in.Publish, x.effects)
}
func (x *stepper) renewStream() { x.effects = x.s.useStream(x.now, x.effects) }

func (x *stepper) emit(d *frame.Delivery, ephemeral bool, from Gateway, req uint64) {
	x.effects = x.s.emit(x.now, d, ephemeral, from, req, x.effects)
}

func (x *stepper) release() {
	if x.s.past.ripe() {
		x.effects = x.s.release(x.effects)
	}
}

func (x *stepper) queryHistory(in *Input) {
	switch {
	case in.Kind == InLookup:
		x.effects = append(x.effects, x.s.lookup(x.now, in))
	case in.History.ByOffset != nil:
		x.effects = x.s.queryStream(x.now, in.From, in.History, x.effects)
	default:
		x.effects = append(x.effects, x.s.recall(x.now, in))
	}
}
