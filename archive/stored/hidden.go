package stored

import (
	"innkeeper/archive"
	"innkeeper/archive/remote"
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/history"
)

// expiredInMemory implements archive.Options.Expired.
func (en *env) expiredInMemory() archive.Serial {
	return archive.Serial{Ms: en.Clock.Now().Add(-en.Retention).UnixMilli()}
}

// ForClients implements channel.Backlog.
func (m *Messages) ForClients(c frame.Position) history.Source {
	s := m.store.Load()
	if s == nil {
		return m
	}
	hidden, err := s.BeyondLimits(channelOf(c))
	m.check(err)
	return history.Hiding(clientSource{m}, stampOf(hidden))
}

// clientSource omits the publishes that other nodes store only for rules.
type clientSource struct{ *Messages }

func (s clientSource) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	r.ForClients = true
	return s.Messages.Read(c, r, yield)
}

// readOn reads from another node. What that node hides from clients applies only to its own copy, because it may have outdated settings.
func (rd *reader) readOn(peer remote.Source, c archive.Channel, r archive.Range, forClients bool, yield func(archive.Serial, []byte) bool) error {
	if forClients {
		theirs, err := usageOn(peer, c)
		r.After = later(r.After, rd.store.Load().HiddenUpTo(theirs))
		if empty := r.Until != (archive.Serial{}) && !r.After.Less(r.Until); err != nil || empty {
			return err
		}
	}
	return peer.Read(c, r, yield)
}

// usageOn returns what another node has of a channel.
func usageOn(peer remote.Source, c archive.Channel) (found archive.Usage, err error) {
	err = peer.Channels(c.Hash, c.Hash, archive.Channel{}, func(listed archive.Channel, u archive.Usage) bool {
		if listed == c {
			found = u
		}
		return listed != c
	})
	return found, err
}
