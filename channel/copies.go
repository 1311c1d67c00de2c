package channel

import (
	"slices"

	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
	"innkeeper/channel/serial"
)

// Copies are the replicas that an owner sends a partition's publishes to. It is immutable. nil is none.
type Copies struct {
	To    []CopyTo
	Waits bool // one of them does
}

// CopyTo is one of them.
type CopyTo struct {
	Stream uint64
	Waits  bool // nothing is shown or acknowledged before it has it
	Gone   bool // it gets nothing any more
}

// CopySet names some of Moment.Copies: bit i is that of To[i]. It has room for replication.RoutesMax of them and the disk.
type CopySet uint32

func (c *Copies) len() int {
	if c == nil {
		return 0
	}
	return len(c.To)
}

// find is where the copy of a stream is in To, -1 for nowhere.
func (c *Copies) find(stream uint64) int {
	for i := range c.len() {
		if c.To[i].Stream == stream {
			return i
		}
	}
	return -1
}

// without is the copies but that of a stream.
func (c *Copies) without(stream uint64) *Copies {
	i := c.find(stream)
	if i < 0 {
		return c
	}
	return &Copies{To: slices.Delete(slices.Clone(c.To), i, i+1)}
}

// ack is how far a copy has confirmed a channel's publishes.
type ack struct {
	stream uint64
	upTo   Stamp
}

// ack notes how far a copy has got.
func (h *history) ack(stream uint64, upTo Stamp) {
	i := slices.IndexFunc(h.acks, func(a ack) bool { return a.stream == stream })
	if i < 0 {
		h.acks = append(h.acks, ack{stream, upTo})
		return
	}
	h.acks[i].upTo = serial.Max(h.acks[i].upTo, upTo)
}

// copied takes in how far a copy goes, or that others are waited for now. Publishes may be shown up to where all copies are that
// are waited for. Where there is one copy, its word is that place, and nothing else is kept.
func (s *State) copied(now Moment, in Input) {
	h := s.past
	if h == nil {
		return
	}
	several := now.Replicas.len() > 1
	if in.Stream != 0 && (several || h.acks != nil) {
		h.ack(in.Stream, in.UpTo)
	}
	upTo := s.last
	for i := range now.Replicas.len() {
		c := &now.Replicas.To[i]
		if !c.Waits {
			continue
		}
		reached := h.safe // at least: it has what was shown
		if h.acks == nil && c.Stream == in.Stream {
			reached = in.UpTo
		}
		for _, a := range h.acks {
			if a.stream == c.Stream {
				reached = a.upTo
			}
		}
		if reached.Less(upTo) {
			upTo = reached
		}
	}
	h.safe = serial.Max(h.safe, upTo)
	if !several {
		h.acks = nil
	}
}

// places says which copies have all that is kept, so that what comes is to be sent to them.
func (s *State) places(now Moment) (to CopySet) {
	for i := range now.Replicas.len() {
		if c := &now.Replicas.To[i]; !c.Gone && (s.copies == now.Replicas || s.joined(c.Stream)) {
			to |= 1 << i
		}
	}
	return to
}

// join says that the copy of a stream has all that is kept from now on, as those have that did before.
func (s *State) join(now *Copies, stream uint64) {
	has := &Copies{}
	for _, c := range now.To {
		if c.Stream == stream || s.joined(c.Stream) {
			has.To = append(has.To, c)
		}
	}
	if s.copies = has; len(has.To) == len(now.To) {
		s.copies = now // shared by all channels
	}
	if s.past != nil {
		s.past.ack(stream, s.last) // when it is waited for, it has got what was sent of old
	}
}

// joined says whether the copy of a stream has all that is kept.
func (s *State) joined(stream uint64) bool { return s.copies.find(stream) >= 0 }

// copyAll sends what is kept to a copy that is catching up: the members and some of the publishes behind in.Copied, or all of
// what is left of them. Then what is published from now on follows.
func (s *State) copyAll(now Moment, in Input, effects []Effect) []Effect {
	i := now.Replicas.find(in.Stream)
	if i < 0 || now.Replicas.To[i].Gone {
		return effects // over already
	}
	to := CopySet(1) << i
	if in.UpTo.IsZero() {
		effects = s.copyPresence(to, effects)
	}
	if s.past != nil {
		bytes := 0
		for d := range s.past.retained(in.UpTo) {
			if bytes >= replication.BatchBytes {
				return effects
			}
			bytes += deliverySize(d)
			effects = append(effects, Effect{Kind: Replicate, Replicas: to, Backlog: true, Message: d})
		}
		list := s.past.entries
		i, _ := slices.BinarySearchFunc(list, in.UpTo, func(e entry, after Stamp) int {
			if after.Less(e.stamp) {
				return 1
			}
			return -1
		})
		for ; i < len(list); i++ {
			if bytes >= replication.BatchBytes {
				return effects
			}
			bytes += list[i].size
			effects = append(effects, Effect{Kind: Replicate, Replicas: to, Backlog: true, Message: list[i].delivery()})
		}
	}
	s.join(now.Replicas, in.Stream)
	return effects
}

// copyPresence sends the members to a copy: Deliveries without a serial, which a copy takes for the set itself. A
// channel that keeps no publishes does not copy those of members either, so its copy would be wrong soon.
func (s *State) copyPresence(to CopySet, effects []Effect) []Effect {
	if s.profile.Retention <= 0 {
		return effects
	}
	s.presence.Deliveries(func(d *frame.Delivery) {
		effects = append(effects, Effect{Kind: Replicate, Replicas: to, Backlog: true, Message: d})
	})
	return effects
}
