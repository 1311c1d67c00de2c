package memnet

import (
	"maps"
	"net/netip"
	"time"
)

// Linux's retransmission timeouts: the minimum for data, and the initial one for a SYN.
const (
	dataRTO = 200 * time.Millisecond
	synRTO  = time.Second
)

// LoseSegments loses a share p (0 to below 1) of the TCP segments between a and b. A lost segment is retransmitted with exponential
// backoff, and delays everything behind it on its connection. After a call with p = 0, the next retransmission of each lost segment
// arrives.
func (n *Network) LoseSegments(a, b string, p float64) {
	n.both(a, b, func(l *link) { l.segmentLoss = p })
	if p > 0 {
		return
	}
	host, peer := n.Host(a), netip.MustParseAddr(b)
	n.mu.Lock()
	conns := maps.Clone(host.conns)
	n.mu.Unlock()
	for c := range conns {
		c.mu.Lock()
		if c.ends[0].host.ip == peer || c.ends[1].host.ip == peer {
			c.way[0].endLoss()
			c.way[1].endLoss()
		}
		c.mu.Unlock()
	}
}

// endLoss reschedules the segments in flight. Their losses were drawn when they were sent, including those that now lie in the future.
func (d *direction) endLoss() {
	if d.flight.len() == 0 {
		return
	}
	d.last = time.Time{}
	segments := d.flight.all()
	for i := range segments {
		s := &segments[i]
		s.backoff = min(s.backoff, nextTransmission(time.Since(s.sent)))
		s.due = s.sent.Add(s.transit + s.backoff)
		if s.due.Before(d.last) {
			s.due = d.last
		}
		d.last = s.due
	}
	d.pump()
}

// nextTransmission returns the age at which a segment of the given age is retransmitted next.
func nextTransmission(age time.Duration) time.Duration {
	var next time.Duration
	for rto := dataRTO; next <= age; rto *= 2 {
		next += rto
	}
	return next
}

// retransmissions draws the time that a segment loses. The caller holds the network's lock.
func (l *link) retransmissions(rto time.Duration) (d time.Duration) {
	for ; l.segmentLoss > 0 && rto < time.Minute && l.rng.Float64() < l.segmentLoss; rto *= 2 {
		d += rto
	}
	return d
}

// segmentLatency draws how long a segment of a connection takes, and how long its retransmissions delay it.
func (n *Network) segmentLatency(l *link, bytes int) (transit, backoff time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return l.transmit(bytes) + n.latencyLocked(l), l.retransmissions(dataRTO)
}
