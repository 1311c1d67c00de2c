package multicast

import (
	"github.com/cespare/xxhash/v2"

	"innkeeper/actor/std/backoff"
)

const (
	// stallLimit is how long a probe, or the acknowledgment of the next forwarded frame, may take.
	stallLimit = second
	// lagLimit is how far a forwarder that makes progress may fall behind.
	lagLimit = 3 * second
	// unackedMax bounds the forwarded bytes that are kept for one node. They must fit into the link's queue when they are resent.
	unackedMax = 32 << 20
	// frameCost is the memory that a queued frame takes besides its payload.
	frameCost = 64
)

// destination is a member in a remote region. The region's lock guards the fields that change.
type destination struct {
	Peer
	region *region
	slot   int
	weight uint64

	leaving   bool  // used by ticks only
	dismissed ticks // when it last failed as the forwarder; 0 if it never did

	outStream
	path
}

// rendezvousWeight spreads the forwarders of different senders over a region's nodes.
func rendezvousWeight(sender, node string) uint64 { return xxhash.Sum64String(sender + "/" + node) }

// outranks reports whether d is the better forwarder. Nodes that have failed take turns behind all others.
func (d *destination) outranks(other *destination) bool {
	if d.dismissed != other.dismissed {
		return d.dismissed < other.dismissed
	}
	return d.weight > other.weight
}

// outStream is the sender's end of a stream.
type outStream struct {
	session uint64 // 0 if there is no stream
	id      uint64
	opened  bool   // the receiver has acknowledged the stream
	last    uint64 // the latest sequence number

	unacked      []retained // forwarded frames, oldest first
	unackedBytes int
	progressed   ticks // when an acknowledgment last released one
}

type retained struct {
	direct
	sent ticks
}

// retain numbers a payload that is about to be forwarded.
func (s *outStream) retain(payload []byte, now ticks) {
	s.last++
	s.unacked = append(s.unacked, retained{direct{s.last, payload}, now})
	s.unackedBytes += len(payload) + frameCost
}

// release drops the frames up to a sequence number.
func (s *outStream) release(delivered uint64, now ticks) {
	for len(s.unacked) > 0 && s.unacked[0].seq <= delivered {
		s.unackedBytes -= len(s.unacked[0].payload) + frameCost
		s.unacked[0] = retained{}
		s.unacked, s.progressed = s.unacked[1:], now
	}
}

// overdue reports whether forwarded frames have waited too long. Progress earns more time, because resending to every node would make
// a congested connection between the regions worse.
func (s *outStream) overdue(now ticks) bool {
	if len(s.unacked) == 0 {
		return false
	}
	oldest := s.unacked[0].sent
	return now-max(oldest, s.progressed) > stallLimit || now-oldest > lagLimit
}

// path is the state of the way to a destination through the current forwarder.
type path struct {
	state     pathState
	counter   uint64 // the sequence number that the forwarder has for the slot
	probe     ticks  // the probe that is under way; 0 if there is none
	nextProbe ticks  // the earliest time for the next probe
	verify    bool   // probe although the path is working
	retry     retryDelay
}

type pathState uint8

const (
	untested pathState = iota
	working
	failed
)

func (p *path) wantsProbe(now ticks) bool {
	return p.probe == 0 && now >= p.nextProbe && (p.state != working || p.verify)
}

const (
	backoffMax = 30 * second
	// backoffReset is the time without a failure after which the next one is retried immediately.
	backoffReset = 120 * second
)

// retryDelay spaces out retries, because every failure can delay messages.
type retryDelay struct{ wait, last ticks }

// next records a failure and returns when to retry.
func (b *retryDelay) next(now ticks) ticks {
	if b.last == 0 || now-b.last > backoffReset {
		b.wait = 0
	} else {
		b.wait = backoff.Next(b.wait, 2*second, backoffMax)
	}
	b.last = now
	return now + b.wait
}
