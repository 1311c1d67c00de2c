package memnet

import "time"

// pacedSegment is the largest segment on a link with a bandwidth, so that a large write arrives gradually.
const pacedSegment = 16 << 10

// Bandwidth limits each direction between a and b to a number of bytes per second; 0 removes the limit. All connections between the two
// hosts share one queue, as behind a router with a large buffer. Packets and dials are not limited.
func (n *Network) Bandwidth(a, b string, bytesPerSecond int) {
	n.both(a, b, func(l *link) { l.bandwidth.Store(int64(bytesPerSecond)) })
}

// segmentSize returns how many of the bytes go into the next segment.
func (l *link) segmentSize(bytes int) int {
	if l.bandwidth.Load() > 0 {
		return min(bytes, pacedSegment)
	}
	return bytes
}

// transmit queues bytes on the link and returns how long it takes until they have left. The caller holds the network's lock.
func (l *link) transmit(bytes int) time.Duration {
	bandwidth := l.bandwidth.Load()
	if bandwidth == 0 {
		return 0
	}
	wait := max(0, time.Until(l.busyUntil)) + time.Duration(int64(bytes)*int64(time.Second)/bandwidth)
	l.busyUntil = time.Now().Add(wait)
	return wait
}
