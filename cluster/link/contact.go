package link

import "time"

// contactFor is the longest time between two signs of life from a peer that only one end can dial. Its connection is closed after
// pairTimeout, and dialed again.
const contactFor = pairTimeout + dialTimeout

// IsResponsive reports whether both connections of the link with a node have carried its frames or pongs recently.
func (l *Manager) IsResponsive(node string) bool {
	p := l.peer(node)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.responsive() && l.isRecent(p.in.heard.Load())
}

// IsRunning reports whether a boot has recently shown that it is running. One connection of its link is enough for that.
func (l *Manager) IsRunning(peer Peer) bool {
	p := l.peer(peer.Node)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	greeted := p.greeted.boot == peer.Boot && l.now()-p.greeted.at <= contactFor
	sends := p.in != nil && p.in.from == peer && l.isRecent(p.in.heard.Load())
	answers := p.out != nil && p.out.boot == peer.Boot && l.isRecent(p.out.heard.Load())
	return greeted || sends || answers
}

// lastHello is the latest hello of a peer, on a connection of either direction.
type lastHello struct {
	boot string
	at   time.Duration // boottime
}

// isRecent reports whether the next ping or pong after the one at a boottime is not overdue yet.
func (l *Manager) isRecent(heard int64) bool {
	return l.now()-time.Duration(heard) <= time.Duration(pongOverdue*float64(l.pingEvery))
}
