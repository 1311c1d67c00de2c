package host

import (
	"slices"

	"innkeeper/actor"
	"innkeeper/channel"
	"innkeeper/channel/frame"
)

// snapshot begins a gateway's session at an epoch. If the partition's layout has ended, it returns the next one.
func (p *partition) snapshot(g channel.Gateway, epoch uint64, m *frame.Snapshot) (kept bool, next *layout) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next != nil {
		return false, p.next
	}
	if !p.listens(g, epoch) {
		p.host.counters.strays.Add(1)
		return true, nil
	}
	if s := p.sessions[g]; s != nil && s.epoch > epoch {
		p.host.counters.strays.Add(1)
		return true, nil
	}
	p.host.counters.snapshots.Add(1)
	p.host.failures.linkRestored(g)
	s := &session{epoch: epoch, snapshot: m}
	p.sessions[g] = s
	if p.term == nil || epoch != p.term.epoch {
		return true, nil // this node does not know yet that it is the owner
	}
	if p.at == serving {
		if slices.Contains(p.roster.live, g) {
			p.apply(g, s)
		}
		return true, nil
	}
	p.barrier.Synced(g)
	if p.barrier.Passed() {
		p.nudge()
	}
	return true, nil
}

// register adds a registration to a gateway's session.
func (p *partition) register(g channel.Gateway, epoch uint64, m *frame.Register) (kept bool, next *layout) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next != nil {
		return false, p.next
	}
	s := p.sessions[g]
	if s == nil || s.epoch != epoch || !p.listens(g, epoch) {
		p.host.counters.strays.Add(1)
		return true, nil
	}
	if s.snapshot == nil {
		_, kept = p.applyRegister(g, m, false, registerRoom*p.host.cfg.Mailbox)
		return kept, nil
	}
	if len(s.later) >= bufferedMax {
		// The session's registrations are lost, so the barrier must wait for a new one.
		delete(p.sessions, g)
		p.barrier.Forget(g)
		p.host.counters.full.Add(1)
		return false, nil
	}
	s.later = append(s.later, m)
	return true, nil
}

// listens reports whether a gateway's frames at an epoch can still matter.
func (p *partition) listens(g channel.Gateway, epoch uint64) bool {
	if epoch < p.known || epoch == p.known && p.term == nil {
		return false // outdated, or meant for the next owner
	}
	return !p.host.roster.Load().isGone(g)
}

// apply passes a session to the channels: first its Snapshot, which replaces all of the gateway's registrations, then the later ones.
func (p *partition) apply(g channel.Gateway, s *session) {
	if s.snapshot == nil {
		return
	}
	p.marks++
	for i := range s.snapshot.Registers {
		if a, _ := p.applyRegister(g, &s.snapshot.Registers[i], true, actor.NoLimit); a != nil {
			a.mark = p.marks
		}
	}
	p.dropHolder(g, p.marks, true)
	for _, r := range s.later {
		p.applyRegister(g, r, false, actor.NoLimit)
	}
	s.snapshot, s.later = nil, nil
}

// dropHolder removes a gateway from all channels except those with a mark. fresh is set for a full sync, and not for a death.
func (p *partition) dropHolder(g channel.Gateway, mark uint32, fresh bool) {
	bit := holderBit(g)
	shared := false
	for _, other := range p.roster.live {
		shared = shared || other != g && holderBit(other) == bit
	}
	p.channels.all(func(a *activation) bool {
		if a.holders&bit == 0 || a.mark == mark {
			return true
		}
		a.Offer(channel.Input{Kind: channel.InDrop, FullSync: fresh, From: g}, actor.NoLimit)
		if !shared {
			a.holders &^= bit
		}
		return true
	})
}

// applyRegister passes a registration to its channel. a is nil if no channel needs it, and kept is false if the mailbox is full.
func (p *partition) applyRegister(g channel.Gateway, r *frame.Register, fresh bool, limit int) (a *activation, kept bool) {
	pos, ok := p.place(r.App, r.Name)
	if !ok {
		p.host.counters.strays.Add(1)
		return nil, true
	}
	if r.IsNothing() && p.channels.find(pos) == nil {
		return nil, true
	}
	a, outcome := p.offer(pos, channel.Input{Kind: channel.InRegister, FullSync: fresh, From: g, Register: r}, limit)
	if outcome == actor.Full {
		p.host.counters.full.Add(1)
		return nil, false
	}
	p.host.counters.registers.Add(1)
	a.holders |= holderBit(g)
	return a, true
}
