package multicast

import (
	"log/slog"
	"sync"
)

const (
	// earlyMax bounds the bytes of one stream that wait for a missing frame. Beyond it, the link is reset.
	earlyMax = 64 << 20
	// ackAfter is the amount of forwarded data that is acknowledged without waiting for the next tick.
	ackAfter = 1 << 20
)

// receiver merges the direct and the forwarded frames of each sender.
type receiver struct {
	net     Network
	deliver func(from Peer, payload []byte)
	log     *slog.Logger

	mu       sync.RWMutex // taken before a stream's lock
	bySender map[string]*inStream
	byID     map[uint64]*inStream
}

// inStream is the receiver's end of a stream.
type inStream struct {
	from Peer
	id   uint64

	mu         sync.Mutex
	closed     bool
	delivered  uint64
	early      map[uint64]arrival // by sequence number
	earlyBytes int
	unacked    int // forwarded bytes that were delivered since the last acknowledgment
	probe      ticks
}

type arrival struct {
	payload   []byte
	forwarded bool
}

func (a arrival) cost() int { return len(a.payload) + frameCost }

func (r *receiver) open(from Peer, id uint64) {
	s := &inStream{from: from, id: id, early: map[uint64]arrival{}}
	r.mu.Lock()
	defer r.mu.Unlock()
	if previous := r.bySender[from.Node]; previous != nil {
		r.remove(previous)
	}
	r.bySender[from.Node], r.byID[id] = s, s
	r.sendAck(s)
}

// remove ends a stream, and waits for a delivery that is under way. The caller holds mu.
func (r *receiver) remove(s *inStream) {
	delete(r.bySender, s.from.Node)
	delete(r.byID, s.id)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

func (r *receiver) direct(from Peer, m direct) {
	r.mu.RLock()
	s := r.bySender[from.Node]
	r.mu.RUnlock()
	if s == nil || s.from != from || !r.accept(s, m.seq, arrival{payload: m.payload}) {
		r.net.Reset(from.Node) // a frame may be lost only with its session
	}
}

// forwarded takes a record from a forwarder. One for an unknown stream is left over from an earlier session.
func (r *receiver) forwarded(m record) {
	r.mu.RLock()
	s := r.byID[m.stream]
	r.mu.RUnlock()
	switch {
	case s == nil:
	case m.isProbe:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.probe = max(s.probe, ticks(m.number))
		r.sendAck(s)
	default:
		r.accept(s, m.number, arrival{m.payload, true}) // the sender resends what is not accepted
	}
}

// accept delivers a frame and its successors if it is the next one, keeps it if it is early, and ignores a duplicate. It returns
// false if it had to drop the frame.
func (r *receiver) accept(s *inStream, seq uint64, a arrival) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if _, waiting := s.early[seq]; waiting || seq <= s.delivered {
		return true
	}
	if seq > s.delivered+1 {
		if s.earlyBytes > earlyMax {
			return false
		}
		s.early[seq] = a
		s.earlyBytes += a.cost()
		return true
	}
	for more := true; more; {
		s.delivered++
		r.deliver(s.from, a.payload)
		if a.forwarded {
			s.unacked += a.cost()
		}
		if a, more = s.early[s.delivered+1]; more {
			delete(s.early, s.delivered+1)
			s.earlyBytes -= a.cost()
		}
	}
	if s.unacked >= ackAfter {
		r.sendAck(s)
	}
	return true
}

// sendAck requires the stream's lock, or that the stream is not shared yet.
func (r *receiver) sendAck(s *inStream) {
	s.unacked = 0
	r.net.Send(s.from.Node, 0, ack{s.id, s.delivered, s.probe}.append(nil), nil)
}

// acknowledge confirms the forwarded frames of all streams.
func (r *receiver) acknowledge() {
	r.mu.RLock()
	defer r.mu.RUnlock()
	for _, s := range r.bySender {
		s.mu.Lock()
		if s.unacked > 0 {
			r.sendAck(s)
		}
		s.mu.Unlock()
	}
}

// sweep drops the streams of senders whose link is down.
func (r *receiver) sweep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.bySender {
		if r.net.Session(s.from) == 0 {
			r.remove(s)
		}
	}
}
