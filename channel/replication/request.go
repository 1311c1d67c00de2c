package replication

import (
	"time"

	"innkeeper/channel/frame"
)

const (
	// requestTimeout is how long a new owner waits for another node, and requestRetry after how long it repeats a request.
	requestTimeout = 2 * time.Second
	requestRetry   = requestTimeout / 5
)

// timeout holds the two deadlines of a request.
type timeout struct{ giveUpAt, retryAt time.Duration }

// extend restarts both deadlines, because the other node has made progress.
func (t *timeout) extend(now, d time.Duration) { t.giveUpAt, t.retryAt = now+d, now+d/5 }

func (t *timeout) next() time.Duration { return Earliest(t.giveUpAt, t.retryAt) }

// request is a request to one node that is repeated until it is answered.
type request struct {
	timeout
	to     frame.GatewayID // zero if no request is outstanding
	stream uint64
}

func (r *request) outstanding() bool { return r.to != frame.GatewayID{} }

func (r *request) finish() { r.to = frame.GatewayID{} }

// next returns when the request needs attention, or 0.
func (r *request) next() time.Duration {
	if !r.outstanding() {
		return 0
	}
	return r.timeout.next()
}

// poll is a request to all live members.
type poll struct {
	stream  uint64
	waiting map[frame.GatewayID]struct{}
}

// broadcast sends a request to every live peer.
func (p *poll) broadcast(e *env, epoch uint64, m func() frame.ToHost) {
	p.waiting = map[frame.GatewayID]struct{}{}
	for id := range e.host.Peers() {
		p.waiting[id] = struct{}{}
		e.send(id, epoch, m())
	}
}

// answered reports whether every member that is still live has answered.
func (p *poll) answered(e *env) bool {
	for id := range p.waiting {
		if !e.host.IsLive(id) {
			delete(p.waiting, id)
		}
	}
	return len(p.waiting) == 0
}

// Earliest returns the earlier of two deadlines, where 0 means none.
func Earliest(a, b time.Duration) time.Duration {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
