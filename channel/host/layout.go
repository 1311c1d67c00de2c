package host

import (
	"sync/atomic"
	"time"

	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/channel/replication"
	"innkeeper/cluster/ring"
)

// layout is one division of the hash ring into partitions. All epochs of a layout are above those of earlier layouts, so an epoch identifies
// its layout.
type layout struct {
	began  uint64   // its first epoch; 0 for the first layout
	before []uint64 // the last epoch of each partition of the previous layout
	parts  []partition

	// former is the previous layout, whose owners and replicas still have the histories. It is nil once they are not needed.
	former    atomic.Pointer[layout]
	settledAt atomic.Int64 // on the host's clock: all partitions were served by then; 0: not yet
}

func newLayout(h *Host, table ring.Table) *layout {
	l := &layout{began: table.Began, before: table.Before, parts: make([]partition, len(table.Slots))}
	for i, slot := range table.Slots {
		l.parts[i].init(h, l, uint32(i))
		if l.began > 0 {
			l.parts[i].known = slot.Epoch - 1 // frames with lower epochs are outdated
		}
	}
	return l
}

// part returns the partition with a number, or nil.
func (l *layout) part(id uint32) *partition {
	if uint64(id) >= uint64(len(l.parts)) {
		return nil
	}
	return &l.parts[id]
}

// place returns a channel's position, and whether it belongs to this partition.
func (p *partition) place(app, name string) (frame.Position, bool) {
	hash := ring.Hash(app, name)
	return frame.Position{Hash: hash, App: app, Name: name}, ring.Partition(hash, len(p.of.parts)) == p.id
}

// Layout changes the layout, unless it is the current one. All terms end, and their histories are kept for the new owners until Settled. The
// goroutine that calls Acquire calls it before the first Acquire under the layout.
func (h *Host) Layout(table ring.Table) {
	for _, a := range h.cut(table) {
		h.FromHost(a.from, a.part, a.epoch, a.m)
	}
}

// cut changes the layout, and returns the requests that arrived before it was known.
func (h *Host) cut(table ring.Table) []earlyAsk {
	h.cutting.Lock()
	defer h.cutting.Unlock()
	was := h.layout.Load()
	if len(table.Slots) == len(was.parts) && table.Began == was.began {
		return nil
	}
	next := newLayout(h, table)
	for i := range was.parts {
		was.parts[i].retire(next)
	}
	for key, s := range h.early {
		if p := next.part(key.part); p != nil {
			p.welcome(key.from, s)
			delete(h.early, key)
		} else if s.epoch < next.began {
			delete(h.early, key)
		}
	}
	was.former.Store(nil)
	if h.cfg.Hosts != nil && len(next.before) == len(was.parts) {
		next.former.Store(was)
	}
	h.layout.Store(next)
	asks := h.asks
	h.asks = nil
	return asks
}

// earlyAsk is a request for a history under a layout that is not known yet.
type earlyAsk struct {
	from  frame.GatewayID
	part  uint32
	epoch uint64
	m     *frame.PastAsk
}

// earlyAsksMax bounds the queued earlyAsks. An unanswered one is sent again.
const earlyAsksMax = 2 * ring.PartitionsMax

// keepAsk queues a request until its layout is known. It returns false if it already is.
func (h *Host) keepAsk(a earlyAsk) bool {
	if a.m.Layout <= h.layout.Load().began {
		return false
	}
	h.cutting.Lock()
	defer h.cutting.Unlock()
	if a.m.Layout <= h.layout.Load().began {
		return false
	}
	if len(h.asks) < earlyAsksMax {
		h.asks = append(h.asks, a)
	}
	return true
}

// retire ends the partition with its layout. Sessions for the next layout move there.
func (p *partition) retire(next *layout) {
	p.mu.Lock()
	left := p.end()
	p.next, p.known = next, ^uint64(0)
	var successor *replication.Partition
	if heir := next.part(p.id); heir != nil {
		for g, s := range p.sessions {
			heir.welcome(g, s)
		}
		successor = heir.replication
	}
	p.replication.Retire(successor)
	p.sessions = nil
	p.mu.Unlock()
	p.refuseAll(left)
	p.nudge()
}

// welcome adds a session that began before this layout was known.
func (p *partition) welcome(g channel.Gateway, s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if was := p.sessions[g]; s.epoch > p.known && (was == nil || was.epoch < s.epoch) && !p.host.roster.Load().isGone(g) {
		p.sessions[g] = s
	}
}

// earlyKey identifies a session for a partition that does not exist yet.
type earlyKey struct {
	from channel.Gateway
	part uint32
}

// registration passes a Snapshot or a Register to its partition, under the layout of its epoch. It returns false if it could not be kept.
func (h *Host) registration(l *layout, g channel.Gateway, part uint32, epoch uint64, m frame.ToOwner) bool {
	for {
		p := l.part(part)
		if p == nil {
			kept, done := h.keepEarly(l, g, part, epoch, m)
			if done {
				return kept
			}
			l = h.layout.Load()
			continue
		}
		var kept bool
		var next *layout
		switch m := m.(type) {
		case *frame.Snapshot:
			kept, next = p.snapshot(g, epoch, m)
		case *frame.Register:
			kept, next = p.register(g, epoch, m)
		}
		if next == nil {
			return kept
		}
		l = next
	}
}

// keepEarly queues a registration for a layout that is not known yet. done is false if the layout has changed meanwhile.
func (h *Host) keepEarly(l *layout, g channel.Gateway, part uint32, epoch uint64, m frame.ToOwner) (kept, done bool) {
	h.cutting.Lock()
	defer h.cutting.Unlock()
	if h.layout.Load() != l {
		return false, false
	}
	key := earlyKey{g, part}
	s := h.early[key]
	switch {
	case part >= ring.PartitionsMax || epoch <= l.began || h.roster.Load().isGone(g) || s != nil && s.epoch > epoch:
		h.counters.strays.Add(1)
		return true, true
	}
	if m, ok := m.(*frame.Snapshot); ok {
		if h.early == nil {
			h.early = make(map[earlyKey]*session)
		}
		h.early[key] = &session{epoch: epoch, snapshot: m}
		return true, true
	}
	if s == nil || s.epoch != epoch {
		h.counters.strays.Add(1)
		return true, true
	}
	if len(s.later) >= bufferedMax {
		delete(h.early, key)
		h.counters.full.Add(1)
		return false, true
	}
	s.later = append(s.later, m.(*frame.Register))
	return true, true
}

// Settled reports that all partitions of the layout that began with an epoch are served. It is called periodically. The previous layout is
// kept for formerKept longer, in case an owner dies before its replica is complete.
func (h *Host) Settled(began uint64) {
	l := h.layout.Load()
	if l.began != began {
		return
	}
	now := h.elapsed()
	if !l.settledAt.CompareAndSwap(0, int64(now)) && now-time.Duration(l.settledAt.Load()) > formerKept {
		l.former.Store(nil)
	}
}

// formerKept is how long the previous layout is kept after Settled.
const formerKept = 2 * time.Minute
