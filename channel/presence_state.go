package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/presence"
)

// Presence as a part of a channel's state. What happens to members has places among the channel's messages: the same
// serials, the same history and copy, the same chain of deliveries.

// here is the channel's presence, made when there is none.
func (s *State) here() *presence.Set {
	if s.present == nil {
		s.present = &presence.Set{}
	}
	return s.present
}

// changePresence does what a client asks of its members.
func (s *State) changePresence(now Moment, from Gateway, c *frame.PresenceChange, effects []Effect) []Effect {
	if !now.Leased || s.waiting {
		return append(effects, Effect{To: from, Message: &frame.Published{Req: c.Req, Refusal: frame.NotOwner}})
	}
	s.expireHistory(now)
	if n := s.present.RateCost(c); n > 0 && !s.mayPublish(now, n) {
		return append(effects, Effect{To: from, Message: &frame.Published{Req: c.Req, Refusal: frame.TooFast}})
	}
	s.open, s.usedAt = true, now.Since
	effects = s.tellPresence(now, effects)
	effects = s.syncMembers(now, effects)
	events, why := s.here().Change(now.time(), from, c, s.profile.MembersMax, presence.Past{HasID: s.past.hasID, LeftAfter: s.past.leftAfter})
	s.tracker.expectAck(from, c.Req)
	s.tracker.claim(c.ConnID)
	if len(events) == 0 {
		return s.settle(now, append(effects, Effect{To: from, Message: &frame.Published{Req: c.Req, Refusal: why}}))
	}
	effects = s.emit(now, &frame.Delivery{ID: c.ID, ConnID: c.ConnID, Presence: events}, false, from, c.Req, effects)
	return s.settle(now, effects)
}

// registerPresence takes in what a gateway says of connections with members. Fresh: it says all.
func (s *State) registerPresence(now Moment, in Input) {
	r := in.Register
	s.overtaken(in.From, in.Fresh, r.Holds)
	if len(r.Holds) == 0 && s.present == nil {
		return
	}
	p := s.here()
	if s.waiting {
		p.Collect(in.From, r.Holds)
		return
	}
	if in.Fresh {
		p.Retain(now.time(), in.From, r.Holds)
	}
	p.Register(now.time(), in.From, r.Holds)
	for i := range r.Holds {
		s.tracker.claim(r.Holds[i].ConnID)
	}
}

func (s *State) tellPresence(now Moment, effects []Effect) []Effect {
	p := s.present
	if p == nil {
		return effects
	}
	p.Expire(now.time())
	p.Answer(func(to Gateway, m *frame.PresenceHeld) {
		m.App, m.Name = s.app, s.name
		effects = append(effects, Effect{To: to, Message: m})
	})
	for events := p.NextBatch(); events != nil; events = p.NextBatch() {
		effects = s.emit(now, &frame.Delivery{Presence: events}, false, 0, 0, effects)
	}
	if s.setMembers(p.Len()); p.Idle() {
		s.present = nil
	}
	return effects
}

// presencePage answers a PresenceQuery.
func (s *State) presencePage(now Moment, q *frame.PresenceQuery) *frame.PresencePage {
	if !now.Leased || s.waiting {
		return &frame.PresencePage{Req: q.Req, Refusal: frame.NotOwner}
	}
	r := &frame.PresencePage{Req: q.Req}
	s.present.Page(q, r)
	return r
}
