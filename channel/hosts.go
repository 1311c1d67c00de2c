package channel

import (
	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
)

// Hosts carries the frames of package replication between hosts.
type Hosts = replication.Transport

// Records is the table of in-sync replica sets in the partition log.
type Records = replication.Records

// FromHost takes one frame of another host for a partition at an epoch; the host owns m from now on. Frames of one host
// come in order. It never blocks. False: a copy could not be begun, since the table that has its partition is not known here
// yet; the caller makes the host begin again (a new session).
func (h *Host) FromHost(from frame.GatewayID, part uint32, epoch uint64, m frame.ToHost) bool {
	if h.cfg.Hosts == nil {
		return true
	}
	if ask, ok := m.(*frame.PastAsk); ok && h.keepAsk(earlyAsk{from, part, epoch, ask}) {
		return true
	}
	h.cutting.RLock() // what belongs to a copy is not lost between two layouts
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

// Follow says which other members can be reached, in the order in which they are to keep replicas of an owned partition. It is
// called by the goroutine that calls Acquire, after each Acquire and again whenever the list is another one.
// local names the members in this node's failure domain.
func (h *Host) Follow(part uint32, order []replication.Peer, local ...string) {
	p := &h.layout.Load().parts[part]
	p.withSender(func(s *replication.Sender) { s.SetPeers(order, local...) })
	p.nudge()
}

// Parted says that a session with a member is over. It is called by the goroutine that calls Follow, before Follow names
// another session with that member.
func (h *Host) Parted(from frame.GatewayID, session uint64) {
	parts := h.layout.Load().parts
	for i := range parts {
		parts[i].withSender(func(s *replication.Sender) { s.Disconnected(replication.Peer{GatewayID: from, Session: session}) })
	}
}

// withSender runs f under the partition's lock if this node owns the partition and replicates it.
func (p *partition) withSender(f func(*replication.Sender)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tenure != nil && p.tenure.sender != nil {
		f(p.tenure.sender)
	}
}
