package channel

import "innkeeper/channel/frame"

// loggedChannel is a channel with the users that the partition log has for it.
type loggedChannel struct {
	position frame.Position
	users    []string
}

// loggedMembers reads the partition's channel members from the log.
func (p *partition) loggedMembers() (channels []loggedChannel) {
	if p.host.cfg.Members == nil {
		return nil
	}
	p.host.cfg.Members(p.id, func(app, name, user string) bool {
		if n := len(channels); n > 0 && channels[n-1].position.App == app && channels[n-1].position.Name == name {
			channels[n-1].users = append(channels[n-1].users, user)
		} else if pos, ok := p.place(app, name); ok {
			channels = append(channels, loggedChannel{pos, []string{user}})
		}
		return true
	})
	return channels
}

// restoreMembers gives the channels of a partition that is being opened their users. No actor has run yet, and p.mu is held.
func (p *partition) restoreMembers(now Moment, channels []loggedChannel) {
	for _, c := range channels {
		a := p.channels.find(c.position)
		if a == nil {
			a = p.activate(c.position, func(s *State) { s.Restore(now, false) })
		}
		a.state.RestoreMembers(c.users)
	}
}

// withoutEarlierLosses drops the reports of connections that were lost before the takeover. It keeps those of connections that the same
// gateway has reported as alive during the takeover, because their members would otherwise never leave.
func withoutEarlierLosses(reports []holdReport) []holdReport {
	type connection struct {
		gateway Gateway
		id      string
	}
	alive := map[connection]bool{}
	kept := reports[:0]
	for _, r := range reports {
		c := connection{r.from, r.hold.ConnID}
		if r.hold.State == frame.HoldHere {
			alive[c] = true
		}
		if r.hold.State != frame.HoldLost || alive[c] {
			kept = append(kept, r)
		}
	}
	return kept
}
