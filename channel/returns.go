package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/occupancy"
)

// This file passes departures and arrivals to occupancy.Returns.

// expect notes clients that were disconnected, and returns how many of them have occupied the channel.
func (s *State) expect(env *occupancy.Env, d *frame.Departures) (clients int32) {
	if d == nil || s.profile.NoReturn {
		return 0
	}
	e := s.needExtras()
	if e.returning == nil {
		e.returning = &occupancy.Returns{}
	}
	env.Returns = e.returning
	return e.returning.Expect(env, d)
}

// countReturns follows a registration. before has the channel's counts without it.
func (x *stepper) countReturns(in *Input, before frame.Counts) {
	env := &x.occupancy
	departed := x.s.expect(env, in.Register.Departures)
	if !in.FullSync { // that also repeats the clients that never left
		env.Returns.Arrived(env.Occupants(x.s.Counts()) - env.Occupants(before) + departed)
	}
}

// noteConnection follows a change or a report of a connection's members. An expected user is back, so its placeholder leaves. That
// comes after the new member's enter, so clients that fold presence by user see no change.
func (x *stepper) noteConnection(conn string) {
	returns, set := x.occupancy.Returns, x.s.presence
	if !returns.ExpectsUsers() || !set.IsLive(conn) {
		return
	}
	var replaced []string
	for _, m := range set.MembersOf(conn) {
		replaced = append(replaced, returns.UserArrived(m.ClientID))
	}
	for _, placeholder := range replaced {
		set.RemoveLost(x.now.time(), placeholder)
	}
}

// noteLiveConnections is noteConnection for all connections. After a takeover, it finds the users that have returned during it.
func (x *stepper) noteLiveConnections() {
	if !x.occupancy.Returns.ExpectsUsers() {
		return
	}
	var conns []string
	for _, m := range x.s.presence.All() {
		if len(conns) == 0 || conns[len(conns)-1] != m.ConnID {
			conns = append(conns, m.ConnID)
		}
	}
	for _, conn := range conns {
		x.noteConnection(conn)
	}
}
