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
	var source history.Source = clientSource{m}
	_, spans, err := s.Hidden(channelOf(c), m.usage(c))
	m.check(err)
	if spans != "" {
		source = withoutInterim{source, spans}
	}
	return history.Hiding(source, stampOf(hidden))
}

// clientSource omits the publishes that other nodes store only for rules.
type clientSource struct{ *Messages }

func (s clientSource) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	r.ForClients = true
	return s.Messages.Read(c, r, yield)
}

// withoutInterim omits the publishes that were stored for rules while the namespace had lost persist.
type withoutInterim struct {
	history.Source
	hidden archive.Spans
}

func (s withoutInterim) Read(c frame.Position, r channel.StoredRange, yield func(channel.Stamp, []byte) bool) error {
	all := archive.Range{After: serialOf(r.After), Until: serialOf(r.Until), Backwards: r.Backwards}
	return readParts(s.hidden.Outside(all), yield, func(part archive.Range, yield func(channel.Stamp, []byte) bool) error {
		r.After, r.Until = stampOf(part.After), stampOf(part.Until)
		return s.Source.Read(c, r, yield)
	})
}

func (s withoutInterim) Changes(c frame.Position, from, to channel.Stamp, yield func(of, at channel.Stamp, data []byte) bool) error {
	return s.Source.Changes(c, from, to, func(of, at channel.Stamp, data []byte) bool {
		return s.hidden.Contains(serialOf(at)) || yield(of, at, data)
	})
}

// readParts reads ranges in turn, until yield returns false.
func readParts[T any](parts []archive.Range, yield func(T, []byte) bool, read func(archive.Range, func(T, []byte) bool) error) error {
	more := true
	for _, part := range parts {
		err := read(part, func(at T, data []byte) bool {
			more = yield(at, data)
			return more
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// readOn reads from another node. What that node hides from clients applies only to its own copy, because it may have outdated settings.
func (rd *reader) readOn(peer remote.Source, c archive.Channel, r archive.Range, forClients bool, yield func(archive.Serial, []byte) bool) error {
	if !forClients {
		return peer.Read(c, r, yield)
	}
	theirs, err := usageOn(peer, c)
	if err != nil {
		return err
	}
	hidden, interim, err := rd.store.Load().Hidden(c, theirs)
	if err != nil {
		return err
	}
	r.After = later(r.After, hidden)
	return readParts(interim.Outside(r), yield, func(part archive.Range, yield func(archive.Serial, []byte) bool) error {
		return peer.Read(c, part, yield)
	})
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
