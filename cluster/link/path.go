package link

import (
	"context"
	"net"
	"slices"
	"time"
)

// pongOverdue is how long after the latest pong a connection counts as unresponsive, in units of Config.PingEvery.
const pongOverdue = 1.5

// path is how this node reaches one peer. Each end of a link chooses the path for the connections that it dials. The link's mutex
// guards all fields.
type path struct {
	via      []string // the relays, nearest first; empty for the direct path. The slice is never modified.
	rejected bool     // via is in use, and the latest direct attempt was refused
	changes  uint64
	raft     map[*pathConn]bool // open Raft connections, which are closed when the path changes
}

// dialTimeoutVia is the timeout for a connection through relays. Each hop has its own TCP and TLS handshakes, one after the other.
func dialTimeoutVia(via []string) time.Duration {
	return dialTimeout + time.Duration(len(via))*dialTimeout/2
}

// responsive reports whether the link is up and its pongs arrive in time. The caller holds mu.
func (p *peerLink) responsive() bool {
	return p.session != 0 && p.links.now()-time.Duration(p.out.heard.Load()) <= time.Duration(pongOverdue*float64(p.links.pingEvery))
}

// via returns the relays through which this node reaches the peer.
func (p *peerLink) via() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.path.via
}

// Relayed lists the peers that this node reaches through relays.
func (l *Manager) Relayed() (nodes []string) {
	for node, p := range *l.peers.Load() {
		if len(p.via()) > 0 {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// setPath makes all connections to the peer use another path, which begins a new session.
func (p *peerLink) setPath(via []string, rejected bool) {
	p.mu.Lock()
	out, raft := p.out, p.path.raft
	p.path = path{via: via, rejected: rejected && len(via) > 0, changes: p.path.changes + 1}
	p.rethink()
	p.mu.Unlock()
	if out != nil {
		out.fail(errLinkRerouted)
	}
	for conn := range raft {
		conn.Conn.Close()
	}
	p.nudge()
}

// noteRejected records whether the direct path is refused while a relay is in use.
func (p *peerLink) noteRejected(rejected bool) {
	p.mu.Lock()
	changed := p.path.rejected != rejected
	p.path.rejected = rejected
	p.mu.Unlock()
	if changed {
		p.links.changed()
	}
}

// connect opens a connection on the current path. addrs are used on the direct path, and at is the one that answered.
func (p *peerLink) connect(ctx context.Context, addrs []string, preamble ...byte) (conn net.Conn, at string, err error) {
	if via := p.via(); len(via) > 0 {
		conn, err = p.links.dialVia(ctx, via, p.node, preamble...)
		return conn, "", err
	}
	return dialService(ctx, p.links.net, addrs, preamble...)
}

// connectRaft is connect for Raft, which pools its connections and would otherwise keep using a former path.
func (p *peerLink) connectRaft(ctx context.Context, addr string, preamble []byte) (net.Conn, error) {
	p.mu.Lock()
	addrs, changes := slices.Clone(p.places()), p.path.changes
	p.mu.Unlock()
	conn, _, err := p.connect(ctx, distinct(append(addrs, addr)), preamble...)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.path.changes != changes {
		conn.Close()
		return nil, errLinkRerouted
	}
	tracked := &pathConn{conn, p}
	if p.path.raft == nil {
		p.path.raft = map[*pathConn]bool{}
	}
	p.path.raft[tracked] = true
	return tracked, nil
}

// pathConn is a connection that is listed in path.raft.
type pathConn struct {
	net.Conn
	link *peerLink
}

// Close implements net.Conn.
func (c *pathConn) Close() error {
	c.link.mu.Lock()
	delete(c.link.path.raft, c)
	c.link.mu.Unlock()
	return c.Conn.Close()
}
