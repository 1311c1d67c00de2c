package channel

import (
	"strings"

	"innkeeper/channel/frame"
	"innkeeper/channel/serial"
	"innkeeper/cluster/ring"
)

// PublishID is the idempotency key of a publish: a retry has the same one.
type PublishID struct {
	retry
	connection bool
}

// FromConnection reports whether a realtime connection made the publish. Such ids are recognized for Settings.Known.
func (id PublishID) FromConnection() bool { return id.connection }

// PublishIDOf returns the key of a publish in an Archive. It reports false for presence changes and for publishes without an id.
func PublishIDOf(data []byte) (PublishID, bool) {
	m, err := frame.DecodeToGateway(data)
	d, ok := m.(*frame.Delivery)
	if err != nil || !ok || retryOf(d) == (retry{}) {
		return PublishID{}, false
	}
	r := retryOf(d) // its strings may point into data
	return PublishID{retry{strings.Clone(r.conn), strings.Clone(r.id)}, d.ConnID != ""}, true
}

// Recovered reports that the archive has gained publishes of a channel from another node, the latest of them at upTo. The channel's memory
// does not have them, so history queries that reach back that far are answered from disk.
func (h *Host) Recovered(app, name string, upTo Stamp) {
	l, pos := h.layout.Load(), positionOf(app, name)
	p := &l.parts[ring.Partition(pos.Hash, len(l.parts))]
	p.mu.Lock()
	defer p.mu.Unlock()
	if a := p.channels.find(pos); a != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.disk != nil {
			a.disk.recovered = serial.Max(a.disk.recovered, upTo)
		}
	}
}

// missesRecovered reports whether a query for publishes after a stamp covers some that only the disk has, in the period that memory covers.
func (s *State) missesRecovered(disk *Disk, after Stamp) bool {
	return after.Less(disk.Recovered) && s.expired.Less(disk.Recovered)
}
