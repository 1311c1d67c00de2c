package channel

import (
	"innkeeper/channel/frame"
)

// This file is the replica's side: it keeps what the owner sends, says so, and goes on with the next owner.

// beginCopy makes room for a copy: of the owner's history, or of what this new owner has asked for.
func (p *partition) beginCopy(from frame.GatewayID, epoch uint64, m *frame.CopyBegin) {
	p.mu.Lock()
	defer p.mu.Unlock()
	since, floor := parseSerial(m.Since), parseSerial(m.Floor)
	if k := p.fetching(epoch, m.Stream); k != nil {
		if k.found == nil {
			k.found, k.silent = newReplica(label{k.record.Epoch, m.Stream}, from, since, floor), 0
			k.past.goesOn(p.host.elapsed(), takeTimeout)
		}
		return
	}
	if p.tenure != nil && p.tenure.epoch >= epoch || p.tenure == nil && epoch < p.known {
		return
	}
	if p.replica != nil && max(p.replica.epoch, p.replica.next.epoch) > epoch {
		return // a former owner that has not heard of it: the next one waits for what is kept here
	}
	p.coming = newReplica(label{epoch, m.Stream}, from, since, floor)
	if p.replica == nil || p.replica.epoch < epoch || !p.replica.complete {
		p.replica, p.coming = p.coming, nil // there is nothing worth keeping until this one is whole
	}
}

// copyOf is where the frames of a stream belong.
func (p *partition) copyOf(from frame.GatewayID, epoch, stream uint64) *replica {
	if k := p.fetching(epoch, stream); k != nil {
		if k.found != nil && k.found.from == from {
			return k.found
		}
		return nil
	}
	for _, r := range []*replica{p.coming, p.replica} {
		if r != nil && r.gets(from, label{epoch, stream}) && p.next == nil {
			return r
		}
	}
	return nil
}

func (p *partition) takeCopy(from frame.GatewayID, epoch uint64, m *frame.CopyPart) {
	if len(m.Deliveries) == 0 {
		return
	}
	settings := p.host.cfg.Settings(m.App, m.Name)
	p.mu.Lock()
	r := p.copyOf(from, epoch, m.Stream)
	if r == nil {
		p.mu.Unlock()
		return
	}
	c := r.add(m, settings, p.host.elapsed(), p.host.cfg.Clock.Now().UnixMilli())
	sweep := !p.sweeping
	p.sweeping = true
	serial := m.Deliveries[len(m.Deliveries)-1].Serial
	confirm := func() {
		p.host.cfg.Hosts.ToHost(from, 0, p.id, epoch, &frame.Copied{Stream: m.Stream, App: m.App, Name: m.Name, Serial: serial, Old: m.Old})
	}
	waits := false
	if k := p.fetching(epoch, m.Stream); k != nil {
		k.past.goesOn(p.host.elapsed(), takeTimeout)
	} else {
		waits = p.keepOnDisk(r, c, &settings, m, confirm)
	}
	p.mu.Unlock()
	if !waits {
		confirm()
	}
	if sweep {
		p.nudge()
	}
}

func (p *partition) endCopy(from frame.GatewayID, epoch uint64, m *frame.CopyEnd) {
	p.mu.Lock()
	r := p.copyOf(from, epoch, m.Stream)
	all := r != nil && m.Complete && r.parts == m.Parts
	switch {
	case r == nil:
	case p.fetching(epoch, m.Stream) != nil:
		r.complete = all
	case r == p.coming && !m.Complete:
		p.coming = nil
	case !m.Complete:
		r.letGo()
	case all && r.next != (label{}):
		r.goOn(r.next, r.heir)
	}
	if all {
		p.afterDisk(r, func() { p.host.cfg.Hosts.ToHost(from, 0, p.id, epoch, &frame.Copied{Stream: m.Stream}) })
	}
	p.mu.Unlock()
	p.nudge()
}

// wholeCopy notes that a copy has everything that its owner has acknowledged.
func (p *partition) wholeCopy(from frame.GatewayID, epoch uint64, m *frame.CopyWhole) {
	p.mu.Lock()
	r := p.copyOf(from, epoch, m.Stream)
	if r == nil || p.fetching(epoch, m.Stream) != nil {
		p.mu.Unlock()
		return
	}
	if !r.complete {
		p.markCopy(r) // before it is confirmed, and named by the log
	}
	if r.complete = true; r == p.coming {
		p.replica, p.coming = r, nil
	}
	p.afterDisk(r, func() { p.host.cfg.Hosts.ToHost(from, 0, p.id, epoch, &frame.Copied{Stream: m.Stream}) })
	p.mu.Unlock()
}

// succession is what the next owner asks.
type succession struct {
	from  frame.GatewayID
	epoch uint64
	m     frame.ToHost // *CopyFetch or *CopyResume
}

// earlyMost is how many questions of a next owner are kept that this one has not heard of: a few of one, who repeats them.
const earlyMost = 8

// asked answers the next owner. An owner that does not know yet that its own term is over answers when it does.
func (p *partition) asked(q succession) {
	p.mu.Lock()
	if p.tenure != nil && p.tenure.epoch < q.epoch {
		if len(p.early) == earlyMost {
			p.early = p.early[1:]
		}
		p.early = append(p.early, q)
		p.mu.Unlock()
		return
	}
	switch m := q.m.(type) {
	case *frame.CopyFetch:
		if m.Take {
			p.give(q.from, q.epoch, m)
			break
		}
		p.mu.Unlock()
		p.tellWhatIsHere(q.from, q.epoch, m)
		return
	case *frame.CopyResume:
		p.resumeCopy(q.from, q.epoch, m)
	}
	p.mu.Unlock()
	p.nudge()
}

// give begins to hand over the copy that is kept here.
func (p *partition) give(to frame.GatewayID, epoch uint64, m *frame.CopyFetch) {
	r := p.replica
	if p.tenure != nil || !r.covers(label{epoch: epoch - 1 - m.Back}) {
		return
	}
	p.endGift()
	f := &feed{epoch: epoch, stream: m.Stream}
	f.GatewayID = to
	for key, c := range r.channels {
		if len(c.entries) > 0 || c.present.len() > 0 {
			f.items = append(f.items, feedItem{key: key, past: c})
		}
	}
	if !p.sendHost(f, &frame.CopyBegin{Stream: f.stream, Since: r.since.position(), Floor: maxStamp(r.floor, p.host.now()).position()}) {
		return
	}
	f.giveUpAt = p.host.elapsed() + fetchTimeout
	p.gift = f
}

// bequeath keeps what the term that ends knows of the past, for whoever comes next; p.mu is held.
func (p *partition) bequeath() {
	t := p.tenure
	switch {
	case p.host.cfg.Hosts == nil:
		return
	case p.at != serving:
		// It has said nothing: what it was about to take over is what its successor needs. The log may name it as this term's.
		p.hollow = t.epoch
		if r := t.heritage; r != nil {
			r.goOn(label{epoch: t.epoch}, p.host.cfg.Self)
			r.complete = r.complete || t.takeover.lost // nobody has more
			p.replica = r
		} else if t.takeover.lost {
			p.replica = newReplica(label{epoch: t.epoch}, p.host.cfg.Self, t.since, p.host.now())
			p.replica.complete = true // there was nothing to take over, and nothing was published
		}
		return
	case p.replica != nil && p.replica.epoch > t.epoch:
		return // the successor has begun a copy here already
	}
	r := newReplica(label{epoch: t.epoch}, p.host.cfg.Self, t.since, p.host.now())
	r.complete = true
	p.channels.all(func(a *activation) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		r.floor = maxStamp(r.floor, a.state.last)
		h, present := a.state.past, a.state.present
		if h == nil && present.len() == 0 {
			return true
		}
		c := &copied{since: a.state.since, retention: a.state.profile.Retention, known: a.state.profile.idRetention(), present: presence{members: present.all(), bytes: present.size()}}
		if a.tap != nil {
			c.told = a.tap.told
		}
		if h != nil {
			if c.stored = a.disk != nil && a.state.joined(diskStream); c.stored {
				a.saveRest()
				r.stores = true
			}
			h.shown, h.waits, h.acks, h.older = len(h.entries), nil, nil, nil
			h.unlink() // the next owner works that out
			c.history = *h
		}
		a.state.past, a.state.present = nil, nil
		r.channels[replicaKey{a.state.app, a.state.name}] = c
		return true
	})
	p.replica = r
}
