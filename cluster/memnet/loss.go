package memnet

import "time"

// Linux's retransmission timeouts: the minimum for data, and the initial one for a SYN.
const (
	dataRTO = 200 * time.Millisecond
	synRTO  = time.Second
)

// LoseSegments loses a share p (0 to below 1) of the TCP segments between a and b. A lost segment is retransmitted with exponential
// backoff, and delays everything behind it on its connection.
func (n *Network) LoseSegments(a, b string, p float64) {
	n.both(a, b, func(l *link) { l.segmentLoss = p })
}

// retransmissions draws the time that a segment loses. The caller holds the network's lock.
func (l *link) retransmissions(rto time.Duration) (d time.Duration) {
	for ; l.segmentLoss > 0 && rto < time.Minute && l.rng.Float64() < l.segmentLoss; rto *= 2 {
		d += rto
	}
	return d
}

// segmentLatency draws how long a segment of a connection takes.
func (n *Network) segmentLatency(l *link, bytes int) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return l.transmit(bytes) + n.latencyLocked(l) + l.retransmissions(dataRTO)
}
