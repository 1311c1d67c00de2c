package host

import (
	"innkeeper/channel"
	"innkeeper/channel/serial"
	"innkeeper/cluster/ring"
)

// Recovered reports that the archive has gained publishes of a channel from another node, the latest of them at upTo. The channel's memory
// does not have them, so history queries that reach back that far are answered from disk.
func (h *Host) Recovered(app, name string, upTo channel.Stamp) {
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
