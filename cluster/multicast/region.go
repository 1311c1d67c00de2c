package multicast

import (
	"iter"
	"log/slog"
	"math/rand/v2"
	"sync"
)

// region holds a sender's streams to one remote region, and chooses their forwarder.
type region struct {
	net Network
	log *slog.Logger

	mu        sync.Mutex
	now       ticks
	slots     []*destination // nil where a slot is free; changed only under the sender's write lock
	forwarder *destination   // nil if there is none
	appointAt ticks          // the earliest time for the next forwarder
	retry     retryDelay
	header    []byte  // scratch
	frame     forward // scratch

	messages, copies uint64
}

// reachable yields the destinations that have acknowledged their stream.
func (r *region) reachable() iter.Seq[*destination] {
	return func(yield func(*destination) bool) {
		for _, d := range r.slots {
			if d != nil && d.opened && !yield(d) {
				return
			}
		}
	}
}

func (r *region) send(d *destination, payload []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.followSession(d)
	return r.sendDirect(d, payload)
}

// multicast sends one copy to the forwarder for all destinations with a working path, and a copy to each other one.
func (r *region) multicast(to []*destination, payload []byte) (unsent int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.messages++
	for _, d := range to {
		r.followSession(d)
	}
	f := forward{slots: r.frame.slots[:0], jumps: r.frame.jumps[:0]}
	for _, d := range to {
		if d.state == working && len(to) > 1 && len(payload) <= forwardMax && !f.has(d.slot) {
			r.include(&f, d, payload)
		} else if r.sendDirect(d, payload) {
			r.copies++
		} else {
			unsent++
		}
	}
	if r.frame = f; len(f.slots) == 0 {
		return unsent
	}
	r.copies++
	r.header = f.append(r.header[:0])
	r.sendToForwarder(payload)
	for _, d := range to {
		if d.unackedBytes > unackedMax {
			r.log.Warn("too many forwarded messages are unacknowledged; sending the node its own copies", "peer", d.Node, "bytes", d.unackedBytes)
			r.failPath(d)
		}
	}
	return unsent
}

// include adds a recipient to a frame for the forwarder.
func (r *region) include(f *forward, d *destination, payload []byte) {
	d.retain(payload, r.now)
	f.add(d.slot)
	if d.counter+1 != d.last {
		f.jumps = append(f.jumps, jump{d.slot, d.last})
	}
	d.counter = d.last
}

// sendToForwarder sends r.header and a payload. The forwarder's table is valid only while it has received every frame.
func (r *region) sendToForwarder(payload []byte) {
	if !r.net.Send(r.forwarder.Node, r.forwarder.session, r.header, payload) {
		r.dismiss()
	}
}

func (r *region) sendDirect(d *destination, payload []byte) bool {
	if d.session == 0 || !r.write(d, direct{d.last + 1, payload}) {
		return false
	}
	d.last++
	return true
}

func (r *region) write(d *destination, m direct) bool {
	r.header = m.append(r.header[:0])
	return r.net.Send(d.Node, d.session, r.header, m.payload)
}

// followSession starts a new stream if the link has a new session. It precedes every send, because a peer that has resynchronized
// relies on all later frames.
func (r *region) followSession(d *destination) {
	session := r.net.Session(d.Peer)
	if session == d.session {
		return
	}
	r.endStream(d)
	if id := rand.Uint64(); session != 0 && r.net.Send(d.Node, session, open{id}.append(nil), nil) {
		d.session, d.id = session, id
	}
}

func (r *region) endStream(d *destination) {
	d.outStream, d.path = outStream{}, path{}
	if d == r.forwarder {
		r.dismiss()
	}
}

func (r *region) remove(d *destination) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.endStream(d)
	r.slots[d.slot] = nil
}

// resend sends the unacknowledged frames on the link. They need no acknowledgment there.
func (r *region) resend(d *destination) {
	for _, m := range d.unacked {
		if !r.write(d, m.direct) {
			if r.net.Session(d.Peer) == d.session {
				r.net.Reset(d.Node) // the stream cannot continue behind a gap
			}
			break
		}
		r.copies++
	}
	d.unacked, d.unackedBytes = nil, 0
}

// failPath gives a destination its own copies until a probe succeeds. A new failure has the other paths verified, which shows whether
// the forwarder is at fault.
func (r *region) failPath(d *destination) {
	r.resend(d)
	if d.state != failed {
		for other := range r.reachable() {
			other.verify = other.probe == 0
		}
	}
	d.state, d.probe, d.nextProbe = failed, 0, d.retry.next(r.now)
}

// dismiss drops a forwarder that has failed.
func (r *region) dismiss() {
	r.forwarder.dismissed = r.now
	r.appoint(nil)
}

// appoint changes the forwarder. All destinations get their own copies until a probe has reached them through the new one.
func (r *region) appoint(forwarder *destination) {
	r.forwarder = forwarder
	for d := range r.reachable() {
		r.resend(d)
		d.path = path{}
	}
}

func (r *region) acknowledged(d *destination, a ack) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d.session == 0 || a.stream != d.id {
		return
	}
	d.opened = true
	d.release(a.delivered, r.now)
	if d.probe != 0 && a.probe == d.probe {
		d.state, d.probe = working, 0
	}
}

func (r *region) tick(now ticks) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.now = now
	for _, d := range r.slots {
		if d != nil {
			r.followSession(d)
		}
	}
	if r.forwarder != nil {
		r.checkPaths()
	}
	if best := r.bestForwarder(); best != r.forwarder && now >= r.appointAt {
		if r.appoint(best); best != nil {
			r.log.Info("forwarder for a remote region selected", "forwarder", best.Node)
		}
	}
	if r.forwarder != nil {
		r.sendProbes()
	}
}

// checkPaths fails the paths that have timed out. It dismisses a forwarder that is unresponsive or reaches fewer than half of the others.
func (r *region) checkPaths() {
	var newlyFailed []string
	others, unreached := 0, 0
	for d := range r.reachable() {
		if d.overdue(r.now) || d.probe != 0 && r.now-d.probe > stallLimit {
			if d.state != failed {
				newlyFailed = append(newlyFailed, d.Node)
			}
			r.failPath(d)
		}
		if d != r.forwarder {
			others++
			if d.state == failed {
				unreached++
			}
		}
	}
	if len(newlyFailed) > 0 {
		r.log.Warn("forwarded messages do not arrive in time; sending these nodes their own copies. If this persists, check that the nodes of the region can connect to each other's cluster port",
			"forwarder", r.forwarder.Node, "nodes", len(newlyFailed), "first", newlyFailed[0])
	}
	if r.forwarder.state == failed || 2*unreached > others {
		r.dismiss()
		r.appointAt = r.retry.next(r.now)
	}
}

// bestForwarder returns nil if the region needs no forwarder or has no candidate.
func (r *region) bestForwarder() (best *destination) {
	nodes := 0
	for d := range r.reachable() {
		if nodes++; !d.leaving && (best == nil || d.outranks(best)) {
			best = d
		}
	}
	if nodes < 2 {
		return nil
	}
	return best
}

func (r *region) sendProbes() {
	p := probe{id: r.now}
	for d := range r.reachable() {
		if d.wantsProbe(r.now) && d.slot < slotsMax {
			d.probe, d.verify, d.counter = p.id, false, 0
			p.bindings = append(p.bindings, binding{d.slot, d.Peer, d.id})
		}
	}
	if len(p.bindings) > 0 {
		r.header = p.append(r.header[:0])
		r.sendToForwarder(nil)
	}
}

func (r *region) addStats(total *Stats) {
	r.mu.Lock()
	defer r.mu.Unlock()
	total.Messages += r.messages
	total.Copies += r.copies
	nodes, direct := 0, 0
	for d := range r.reachable() {
		if nodes++; d.state != working {
			direct++
		}
	}
	if nodes > 1 {
		total.Direct += direct
	}
}
