package link

import (
	"context"
	"net"
	"sync"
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
	conns    *sync.Map // of *pathConn: open connections that must be closed or moved when the path changes; may be nil
	movedTo  string    // the address to which the link's connections have moved, or ""

	current context.Context // ends when the path changes; nil until the first dial
	replace context.CancelFunc
}

// open lists the open connections on the path.
func (p *path) open() (conns []*pathConn) {
	if p.conns != nil {
		for conn := range p.conns.Range {
			conns = append(conns, conn.(*pathConn))
		}
	}
	return conns
}

// lifetime returns a context that ends when the path changes.
func (p *path) lifetime() context.Context {
	if p.current == nil {
		p.current, p.replace = context.WithCancel(context.Background())
	}
	return p.current
}

// cancelDials ends the dials on a path that is being replaced. Raft would otherwise wait for its timeout before it tries the new path.
func (p *path) cancelDials() {
	if p.replace != nil {
		p.replace()
	}
}

// dialTimeoutVia is the timeout for a connection through relays. Each hop has its own TCP and TLS handshakes, one after the other.
func dialTimeoutVia(via []string) time.Duration {
	return dialTimeout + time.Duration(len(via))*dialTimeout/2
}

// responsive reports whether the link is up and its pongs arrive in time. The caller holds mu.
func (p *peerLink) responsive() bool {
	return p.session != 0 && p.links.isRecent(p.out.heard.Load())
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
	out, conns := p.out, p.path.open()
	p.path.cancelDials()
	p.path = path{via: via, rejected: rejected && len(via) > 0, changes: p.path.changes + 1}
	p.rethink()
	p.mu.Unlock()
	if out != nil {
		out.fail(errLinkRerouted)
	}
	for _, conn := range conns {
		conn.Conn.Close()
	}
	p.wake.Raise()
}

// setSearching records whether the relaySelector is looking for a path.
func (p *peerLink) setSearching(searching bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.searching = searching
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

// returnDirect moves a relayed link to the direct path. It keeps the session if all of the link's connections can move.
func (p *peerLink) returnDirect() {
	p.mu.Lock()
	conns, addrs := p.path.open(), p.places()
	seamless := p.session != 0
	if seamless {
		p.path.cancelDials()
		p.path = path{changes: p.path.changes + 1}
	}
	p.mu.Unlock()
	if !seamless {
		p.setPath(nil, false)
		return
	}
	var moving sync.WaitGroup
	for _, conn := range conns {
		moving.Go(func() {
			if c, ok := conn.Conn.(*movableConn); ok {
				if addr, err := c.move(p.links.ctx, p.links.net, addrs, p.links.timeout); err == nil {
					p.mu.Lock()
					defer p.mu.Unlock()
					p.path.movedTo = addr
					return
				}
			}
			conn.Conn.Close()
		})
	}
	moving.Wait()
	p.links.changed()
}

// connect opens a connection on the current path. addrs are used on the direct path, and at is the one that answered.
func (p *peerLink) connect(ctx context.Context, addrs []string, preamble ...byte) (conn net.Conn, at string, err error) {
	p.mu.Lock()
	via, changes, lifetime := p.path.via, p.path.changes, p.path.lifetime()
	p.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(lifetime, cancel)()
	// Raft and HTTP keep pools of connections and dial again by themselves. They would keep using a former path unless it is closed.
	pooled := preamble[0] == serviceRaft || preamble[0] == serviceForward
	switch {
	case len(via) == 0:
		if conn, at, err = dialService(ctx, p.links.net, addrs, preamble...); !pooled {
			return conn, at, err
		}
	case pooled:
		conn, err = tunnels{p.links}.dialVia(ctx, via, p.node, preamble...)
	default:
		token, wrapped := movablePreamble(preamble)
		if conn, err = (tunnels{p.links}).dialVia(ctx, via, p.node, wrapped...); err == nil {
			conn = newMovableConn(conn, token)
		}
	}
	if err != nil {
		return nil, at, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.path.changes != changes {
		conn.Close()
		return nil, "", errLinkRerouted
	}
	if p.path.conns == nil {
		p.path.conns = &sync.Map{}
	}
	tracked := &pathConn{conn, p.path.conns}
	p.path.conns.Store(tracked, nil)
	return tracked, at, nil
}

// connectRaft is connect with addr as the last address to try.
func (p *peerLink) connectRaft(ctx context.Context, addr string, preamble []byte) (net.Conn, error) {
	conn, _, err := p.connect(ctx, distinct(append(p.knownAddrs(), addr)), preamble...)
	return conn, err
}

// pathConn is a connection that is listed in path.conns.
type pathConn struct {
	net.Conn
	listed *sync.Map
}

// Close implements net.Conn. It may be called with the link's mutex held.
func (c *pathConn) Close() error {
	c.listed.Delete(c)
	return c.Conn.Close()
}
