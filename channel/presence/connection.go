package presence

import (
	"slices"
	"strings"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/channel/input"
)

// connection is a client connection that has or had members.
type connection struct {
	gateway    input.Gateway // the last one to report it; 0 if that is unknown or dead
	era        uint64        // increases each time the connection resumes
	grace      time.Duration // how long its members remain after it is lost
	until      time.Duration // end of the grace period; 0 while the connection is open
	nextSerial int64         // changes with a lower msgSerial were already accepted or refused
}

// IsLive reports whether a gateway has the connection open.
func (p *Set) IsLive(conn string) bool {
	h := p.connections[conn]
	return h != nil && h.gateway != 0 && h.until == 0
}

// IsLiveOn reports whether a certain gateway has the connection open.
func (p *Set) IsLiveOn(conn string, g input.Gateway) bool {
	return p.IsLive(conn) && p.connections[conn].gateway == g
}

// Register applies a gateway's reports about its connections.
func (p *Set) Register(now input.Time, from input.Gateway, holds []frame.Hold) {
	for i := range holds {
		p.register(now, from, &holds[i])
	}
}

// register applies one report about a connection.
func (p *Set) register(now input.Time, from input.Gateway, r *frame.Hold) {
	h := p.connections[r.ConnID]
	switch {
	case r.State == frame.HoldOver:
		if h != nil && (h.gateway == from || r.Era >= h.era) {
			p.removeConnections(now, r.ConnID)
		}
		return
	case r.State == frame.HoldLost:
		// The owner already has its members. An unknown connection has left, or its grace period is over.
		if h != nil {
			if h := p.claim(from, r.ConnID, r.Era, r.RemainMs); h != nil {
				p.startGrace(now, h)
			}
		}
		return
	}
	p.enroll(now, from, r)
}

// claim assigns a connection to the gateway that reports it. It returns nil if the connection has since resumed on another gateway.
func (p *Set) claim(from input.Gateway, conn string, era uint64, remainMs int64) *connection {
	h := p.connections[conn]
	switch {
	case h == nil:
		h = &connection{}
		if p.connections == nil {
			p.connections = make(map[string]*connection)
		}
		p.connections[strings.Clone(conn)] = h
	case h.gateway != from && era < h.era:
		return nil
	}
	h.gateway, h.era, h.until = from, max(h.era, era), 0
	h.grace = min(time.Duration(remainMs)*time.Millisecond, maxGrace)
	if h.grace <= 0 {
		h.grace = maxGrace
	}
	return h
}

// enroll applies a report about a connection and its members.
func (p *Set) enroll(now input.Time, from input.Gateway, r *frame.Hold) {
	h := p.claim(from, r.ConnID, r.Era, r.RemainMs)
	if h == nil {
		return // it has resumed on another gateway
	}
	h.nextSerial = max(h.nextSerial, r.Taken)
	if r.State == frame.HoldLost {
		p.startGrace(now, h)
	}
	if r.Whole {
		p.removeUnreported(now, r)
	} else if r.State == frame.HoldHere {
		p.unanswered = append(p.unanswered, r.ConnID)
	}
	p.merge(now, r)
}

// merge adds the reported members that the set does not have, or has in an older version.
func (p *Set) merge(now input.Time, r *frame.Hold) {
	for i := range r.Members {
		m := r.Members[i]
		m.ConnID = r.ConnID
		if at, found := p.find(m.ConnID, m.ClientID); found && !m.Newer(p.members[at]) {
			continue
		} else if m.Action = frame.Enter; found {
			m.Action = frame.Update
		}
		m.TimeMs = now.UnixMs
		p.put(m)
		p.events = append(p.events, m)
	}
}

// removeUnreported removes the members of a connection that a complete report omits.
func (p *Set) removeUnreported(now input.Time, r *frame.Hold) {
	from, to := p.span(r.ConnID)
	for i := to - 1; i >= from; i-- {
		known := slices.ContainsFunc(r.Members, func(m frame.Member) bool { return m.ClientID == p.members[i].ClientID })
		if !known {
			p.evict(now, i)
		}
	}
}

// evict removes a member without a request from its client.
func (p *Set) evict(now input.Time, i int) {
	p.events = append(p.events, p.members[i].Gone(now.UnixMs))
	p.remove(i)
}

// removeConnections removes connections and their members.
func (p *Set) removeConnections(now input.Time, conns ...string) {
	slices.Sort(conns)
	for _, conn := range conns {
		delete(p.connections, conn)
	}
	if len(conns) == 0 {
		return
	}
	from, _ := p.span(conns[0])
	_, to := p.span(conns[len(conns)-1])
	kept := p.members[:from]
	for _, m := range p.members[from:to] {
		if _, out := slices.BinarySearch(conns, m.ConnID); !out {
			kept = append(kept, m)
			continue
		}
		p.uncount(m)
		p.events = append(p.events, m.Gone(now.UnixMs))
	}
	kept = append(kept, p.members[to:]...)
	clear(p.members[len(kept):])
	if p.members = kept; len(kept) == 0 {
		p.members = nil
	}
}

// startGrace starts the grace period of a lost connection.
func (p *Set) startGrace(now input.Time, h *connection) {
	h.until = now.Since + h.grace
	if p.deadline == 0 || h.until < p.deadline {
		p.deadline = h.until
	}
}

// connectionsOf returns the IDs of a gateway's connections, in order.
func (p *Set) connectionsOf(g input.Gateway) (conns []string) {
	for conn, h := range p.connections {
		if h.gateway == g {
			conns = append(conns, conn)
		}
	}
	slices.Sort(conns)
	return conns
}

// Retain removes the connections of a gateway that its full sync omits.
func (p *Set) Retain(now input.Time, from input.Gateway, named []frame.Hold) {
	if p == nil {
		return
	}
	kept := make(map[string]bool, len(named))
	for i := range named {
		kept[named[i].ConnID] = true
	}
	p.removeConnections(now, slices.DeleteFunc(p.connectionsOf(from), func(conn string) bool { return kept[conn] })...)
}

// DropGateway starts the grace period of a dead gateway's connections, which may resume elsewhere.
func (p *Set) DropGateway(now input.Time, g input.Gateway) {
	if p == nil {
		return
	}
	for _, conn := range p.connectionsOf(g) {
		h := p.connections[conn]
		if h.gateway = 0; h.until == 0 {
			p.startGrace(now, h)
		}
	}
}

// Expire removes the connections whose grace period is over.
func (p *Set) Expire(now input.Time) {
	if p == nil || p.deadline == 0 || now.Since < p.deadline {
		return
	}
	p.deadline = 0
	var over []string
	for conn, h := range p.connections {
		switch {
		case h.until == 0:
		case h.until <= now.Since:
			over = append(over, conn)
		case p.deadline == 0 || h.until < p.deadline:
			p.deadline = h.until
		}
	}
	p.removeConnections(now, over...)
}

// RemoveLost removes a connection if it is in its grace period.
func (p *Set) RemoveLost(now input.Time, conn string) {
	if h := p.connections[conn]; h != nil && h.until != 0 {
		p.removeConnections(now, conn)
	}
}

// EndGrace removes all connections that are in their grace period.
func (p *Set) EndGrace(now input.Time) {
	if p.deadline == 0 {
		return
	}
	p.deadline = 0
	var lost []string
	for conn, h := range p.connections {
		if h.until != 0 {
			lost = append(lost, conn)
		}
	}
	p.removeConnections(now, lost...)
}

// Answer calls send for each resumed connection whose gateway has asked for its members. The caller fills in the channel's name.
func (p *Set) Answer(send func(input.Gateway, *frame.PresenceHeld)) {
	for _, id := range p.unanswered {
		if !p.IsLive(id) {
			continue
		}
		c := p.connections[id]
		answer := &frame.PresenceHeld{ConnID: id, Era: c.era, Taken: c.nextSerial}
		for _, m := range p.MembersOf(id) {
			answer.Members = append(answer.Members, *m)
		}
		send(c.gateway, answer)
	}
	p.unanswered = nil
}
