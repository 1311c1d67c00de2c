package channel

import (
	"time"

	"innkeeper/channel/serial"
)

// aheadMax is by how much what a gateway has seen may be ahead of the clock here and of all serials given. The clocks of
// owners differ by less; what is further ahead no owner gave, and to go on above it would spoil the channel's serials for
// good.
const aheadMax = time.Minute

// sees takes in what a gateway has seen of the channel. In a Snapshot that is where it has to go on from.
//
// Only a gateway's word moves a channel: it has heard the serial from an owner, and says so before a new owner serves
// anybody. A serial that comes from a client may be anybody's invention, see vouches.
func (s *State) sees(now Moment, from Gateway, fresh bool, seen Stamp) {
	switch {
	case seen.IsZero():
		return
	case s.tooFar(now, seen):
		s.occupancy.MarkGap(from)
		return
	}
	s.knows(seen)
	if fresh && seen.Less(s.since) {
		s.occupancy.MarkGap(from)
	}
}

// tooFar says that no owner can have given a stamp.
func (s *State) tooFar(now Moment, seen Stamp) bool {
	return seen.UnixMs() > max(now.UnixMs, s.last.UnixMs())+aheadMax.Milliseconds()
}

// knows takes in that a gateway stands at a stamp. Where that does not agree with what is kept here, somebody may have
// missed something. On a channel of which nothing is kept, the first point, or publish that is too old, tells where it
// stands.
func (s *State) knows(seen Stamp) {
	switch {
	case s.guessed && s.needsNoCopy(seen):
		s.guessed, s.shown, s.last = false, seen, serial.Max(s.last, seen)
	case s.guessed || !s.vouches(seen):
		s.unknown(seen)
	}
}

// needsNoCopy says of a stamp that nothing has to be kept for it to be one that was given: there is no message at a point,
// and those up to the bounds of what is kept are gone.
func (s *State) needsNoCopy(seen Stamp) bool {
	return seen.IsPoint() || !s.since.Less(seen) || !s.expired.Less(seen)
}

// vouches says whether whoever claims to stand at a stamp misses nothing with what is kept behind it: a publish that is
// young enough to be kept is. It changes nothing.
func (s *State) vouches(seen Stamp) bool {
	return !s.shown.Less(seen) && (s.needsNoCopy(seen) || s.past.has(seen))
}

// unknown takes in that a gateway has seen what is not known here: an owner before showed it without a copy. Others may
// have missed it, and who has seen it may hear it again, from a publisher that was not answered: all gateways are told.
// The channel goes on above it, so that a listener who stands there finds the next delivery out of its place, and is told
// before it hears that one.
func (s *State) unknown(seen Stamp) {
	above := seen
	switch {
	case seen.IsPoint(): // nothing was heard there
	case seen.Less(s.last):
		above = seen.Next()
	default:
		above = serial.Point(seen.UnixMs())
	}
	if !seen.IsPoint() {
		s.stream().distrustBefore(seen)
	}
	if s.guessed {
		s.guessed, s.shown = false, above
	}
	s.last, s.since = serial.Max(s.last, above), serial.Max(s.since, above)
	if !s.past.pending() { // what is not shown yet is to follow on what is
		s.shown = serial.Max(s.shown, above)
	}
	s.occupancy.MarkGap(0)
}
