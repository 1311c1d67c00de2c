package channel

import (
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/tokenbucket"
)

// A node has a State for every open channel, and most of them do nothing. What only some need is therefore in objects of its own.
// A State that needs none shares an empty one, so that it can be read without a check. That one is never written to: whoever
// writes calls ownOccupants or ownExtras first, and trim lets go of objects that are empty again.

// occupants are what gateways hold on a channel, and what those that watch are to be told.
type occupants struct {
	sum     frame.Counts // over all vectors, and members
	held    vectors
	rollAt  time.Duration // when changed counts are told at the latest; 0: none to tell
	owed    int32         // vectors with confirm
	watched int32         // vectors with watch
}

// extras are what a channel has that waits for something, that was recently published to, or that a limit or a tap applies to.
type extras struct {
	retryAt    time.Duration // when to look for a lease again; 0: not needed
	asking     *asking       // nil unless it waits for leave to open
	parked     []Input       // what publishers asked for while there was no lease
	unchecked  []Input       // publishes whose fencing tokens are not known yet; see awaitFence
	recheckAt  time.Duration
	tracker    *memberTracker      // nil unless the channel has member events
	regions    *regionTracker      // nil unless the log has active regions for the channel
	rate       *tokenbucket.Bucket // nil unless publishes are limited
	toldCounts *frame.Counts       // what everybody has accepted who is told of its counts; nil where nobody is. The shell writes it between steps
	traffic    trafficCounter
}

var (
	noOccupants = &occupants{}
	noExtras    = &extras{}
)

// ownOccupants returns the channel's own occupants, to be written to.
func (s *State) ownOccupants() *occupants {
	if s.occupants == noOccupants {
		s.occupants = &occupants{}
	}
	return s.occupants
}

// ownExtras returns the channel's own extras, to be written to.
func (s *State) ownExtras() *extras {
	if s.extras == noExtras {
		s.extras = &extras{}
	}
	return s.extras
}

// setMembers counts the presence set.
func (s *State) setMembers(n int) {
	if s.sum[frame.PresenceMembers] != int32(n) {
		s.ownOccupants().sum[frame.PresenceMembers] = int32(n)
	}
}

// retry sets when to look for a lease again, 0 for never.
func (s *State) retry(at time.Duration) {
	if s.retryAt != at {
		s.ownExtras().retryAt = at
	}
}

// setToldCounts says where the shell keeps the counts that were told.
func (s *State) setToldCounts(told *frame.Counts) {
	if s.toldCounts != told {
		s.ownExtras().toldCounts = told
	}
}

// trim lets go of what is empty again. It comes between steps.
func (s *State) trim() {
	if s.held.len() == 0 && s.rollAt == 0 && s.sum == (frame.Counts{}) {
		s.occupants = noOccupants
	}
	if s.tracker != nil && s.tracker.idle() && (!s.profile.MemberEvents || s.present.Len() == 0) {
		s.tracker = nil
	}
	if s.tracker == nil && s.regions == nil && s.retryAt == 0 && s.asking == nil && len(s.parked) == 0 && len(s.unchecked) == 0 && s.rate == nil && s.toldCounts == nil && s.traffic.end == 0 {
		s.extras = noExtras
	}
}
