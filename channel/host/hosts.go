package host

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
)

// Hosts carries the frames of package replication between hosts.
type Hosts = replication.Transport

// Records is the table of in-sync replica sets in the partition log.
type Records = replication.Records

// FromHost takes ownership of another host's frame for a partition at an epoch. The frames of one host must arrive in order. It never blocks.
// It returns false if a replica could not begin because its layout is not known yet; the caller must then make the other host start a new
// session.
func (h *Host) FromHost(from frame.GatewayID, part uint32, epoch uint64, m frame.ToHost) bool {
	if h.cfg.Hosts == nil {
		return true
	}
	if ask, ok := m.(*frame.PastAsk); ok && h.keepAsk(earlyAsk{from, part, epoch, ask}) {
		return true
	}
	h.cutting.RLock() // so that a replica's frame is not lost between two layouts
	defer h.cutting.RUnlock()
	l := h.layout.Load()
	p := l.part(part)
	if p == nil {
		_, begins := m.(*frame.CopyBegin)
		return !begins || epoch <= l.began
	}
	p.mu.Lock()
	reply := p.replication.Handle(from, epoch, m)
	p.mu.Unlock()
	if reply != nil {
		h.cfg.Hosts.ToHost(from, 0, part, epoch, reply)
	}
	return true
}

// Follow sets the reachable members, in their order of preference as replicas of an owned partition. local names those in this node's failure
// domain. The goroutine that calls Acquire calls it after each Acquire, and whenever the list changes.
func (h *Host) Follow(part uint32, order []replication.Peer, local ...string) {
	p := &h.layout.Load().parts[part]
	p.withSender(func(s *replication.Sender) { s.SetPeers(order, local...) })
	p.nudge()
}

// Parted reports the end of a session with a member. The goroutine that calls Follow calls it before it names a new session with that member.
func (h *Host) Parted(from frame.GatewayID, session uint64) {
	h.failures.linkBroke(h.gateway(from), h.elapsed())
	parts := h.layout.Load().parts
	for i := range parts {
		parts[i].withSender(func(s *replication.Sender) { s.Disconnected(replication.Peer{GatewayID: from, Session: session}) })
	}
}

// withSender runs f under the partition's lock if this node owns the partition and replicates it.
func (p *partition) withSender(f func(*replication.Sender)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.term != nil && p.term.sender != nil {
		f(p.term.sender)
	}
}
