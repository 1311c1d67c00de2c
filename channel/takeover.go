package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/occupancy"
)

// Restore starts a takeover. The channel accepts registrations but has no effects until InBarrierPassed, because a sum over some of the
// gateways could cause a false vacated. occupied is set if the log lists the channel as occupied.
//
// The other methods in this file that restore or inherit something must be called after Restore and before the first Step.
func (s *State) Restore(now Moment, occupied bool) {
	env := s.profile.occupancyEnv(&now)
	s.occupancy.Restore(&env, occupied)
}

// RestoreOpen notes that the log lists the channel as open.
func (s *State) RestoreOpen(now Moment) {
	env := s.profile.occupancyEnv(&now)
	s.occupancy.RestoreOpen(&env)
}

// RestoreMembers notes the users that the log lists for the channel.
func (s *State) RestoreMembers(users []string) {
	s.needExtras().users = occupancy.NewMembers(s.name, users)
}

// RestoreRegions notes the active regions that the log lists for the channel.
func (s *State) RestoreRegions(regions []string) {
	s.needExtras().active = occupancy.RestoreRegions(&s.occupancy, regions)
}

// Timers returns the running timers for the next owner, or nil if there are none.
func (s *State) Timers(now Moment) *frame.Remains {
	env := s.profile.occupancyEnv(&now)
	r := s.occupancy.Timers(&env)
	if r != nil {
		r.App, r.Name = s.App(), s.name
	}
	return r
}

// InheritTimers continues the previous owner's timers after a planned move.
func (s *State) InheritTimers(now Moment, r *frame.Remains) {
	env := s.profile.occupancyEnv(&now)
	s.occupancy.InheritTimers(&env, r)
}
