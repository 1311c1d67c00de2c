package link

import "sync/atomic"

// Status describes the link to another node. The zero value is a link that is down.
type Status struct {
	Session uint64   // 0 while the link is down
	Boot    string   // of the peer, while the link is up
	Refused bool     // the peer's address refuses connections
	Via     []string // the relays, nearest first; must not be modified
}

// Status describes the link to another node.
func (l *Manager) Status(node string) Status {
	p := l.peer(node)
	if p == nil {
		return Status{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Status{Session: p.session, Refused: p.health.refused, Via: p.path.via}
	if p.session != 0 {
		s.Boot = p.out.boot
	}
	return s
}

// Stats are counters since New, except for the gauge Tunnels.
type Stats struct {
	BadFirstBytes   uint64 // connections closed because their first byte named no service, or none came in time
	LinksOpened     uint64 // outbound connections that finished their hello
	LinksBroken     uint64 // outbound connections that ended
	LinksRefused    uint64 // hellos refused, by either side
	QueueOverflows  uint64 // links reset because too much waited for them
	FramesSent      uint64
	BytesSent       uint64
	Writes          uint64 // FramesSent / Writes is how well frames share a write
	FramesReceived  uint64
	BytesReceived   uint64
	FramesUnhandled uint64 // of a kind without a handler
	RequestsRefused uint64 // because too many of one peer were being served
	Tunnels         int64  // connections that this node is relaying
}

type counters struct {
	badFirstBytes, linksOpened, linksBroken, linksRefused, queueOverflows atomic.Uint64
	framesSent, bytesSent, writes, framesReceived, bytesReceived          atomic.Uint64
	framesUnhandled, requestsRefused                                      atomic.Uint64
}

// Stats reads the counters.
func (l *Manager) Stats() Stats {
	n := l.count
	return Stats{
		BadFirstBytes: n.badFirstBytes.Load(), LinksOpened: n.linksOpened.Load(), LinksBroken: n.linksBroken.Load(),
		LinksRefused: n.linksRefused.Load(), QueueOverflows: n.queueOverflows.Load(),
		FramesSent: n.framesSent.Load(), BytesSent: n.bytesSent.Load(), Writes: n.writes.Load(),
		FramesReceived: n.framesReceived.Load(), BytesReceived: n.bytesReceived.Load(),
		FramesUnhandled: n.framesUnhandled.Load(), RequestsRefused: n.requestsRefused.Load(), Tunnels: l.tunnels.Load(),
	}
}
