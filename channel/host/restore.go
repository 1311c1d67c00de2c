package host

import (
	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// loggedChannel is a channel with the users, or the regions, that the partition log has for it.
type loggedChannel struct {
	position frame.Position
	users    []string
}

// logged reads the partition's channel members or active regions from the log. walk may be nil.
func (p *partition) logged(walk func(part uint32, yield func(app, name, user string) bool)) (channels []loggedChannel) {
	if walk == nil {
		return nil
	}
	walk(p.id, func(app, name, user string) bool {
		if n := len(channels); n > 0 && channels[n-1].position.App == app && channels[n-1].position.Name == name {
			channels[n-1].users = append(channels[n-1].users, user)
		} else if pos, ok := p.place(app, name); ok {
			channels = append(channels, loggedChannel{pos, []string{user}})
		}
		return true
	})
	return channels
}

// restoreLogged gives the channels of a partition that is being opened their users or regions. No actor has run yet, and p.mu is held.
func (p *partition) restoreLogged(now channel.Moment, channels []loggedChannel, restore func(*channel.State, []string)) {
	for _, c := range channels {
		a := p.channels.find(c.position)
		if a == nil {
			a = p.activate(c.position, func(s *channel.State) { s.Restore(now, false) })
		}
		restore(&a.state, c.users)
	}
}
