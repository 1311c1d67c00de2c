package link

import (
	"context"
	"errors"
	"net"
	"sync"
)

// serviceForward marks a connection on which a gateway node forwards HTTP requests that need the partition log.
const serviceForward = 'H'

// forwardListener yields the connections for forwarded requests of the cluster listener.
type forwardListener struct {
	addr  net.Addr
	conns chan net.Conn
	once  sync.Once
	done  chan struct{}
}

func newForwardListener(addr net.Addr) *forwardListener {
	return &forwardListener{addr: addr, conns: make(chan net.Conn), done: make(chan struct{})}
}

// push blocks until the connection is accepted or the listener is closed.
func (l *forwardListener) push(conn net.Conn) {
	select {
	case l.conns <- conn:
	case <-l.done:
		conn.Close()
	}
}

// Accept implements net.Listener.
func (l *forwardListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *forwardListener) Close() error {
	l.once.Do(func() { close(l.done) })
	return nil
}

// Addr implements net.Listener.
func (l *forwardListener) Addr() net.Addr { return l.addr }

// ForwardListener yields the connections that gateway nodes open with DialForward. A core node must accept from it.
func (l *Manager) ForwardListener() net.Listener { return l.mux.forwards }

// DialForward connects to the ForwardListener of a linked node. The connection is closed when the link's session ends, so that a
// long poll does not outlive a node that has gone silent.
func (l *Manager) DialForward(ctx context.Context, node string) (net.Conn, error) {
	p := l.peer(node)
	if p == nil {
		return nil, ErrDown
	}
	p.mu.Lock()
	addrs, session := p.places(), p.lasts
	p.mu.Unlock()
	if session == nil {
		return nil, ErrDown
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeoutVia(p.via()))
	defer cancel()
	conn, _, err := p.connect(ctx, addrs[:1], serviceForward)
	if err != nil {
		return nil, errors.Join(ErrDown, err)
	}
	return &forwardConn{Conn: conn, unwatch: context.AfterFunc(session, func() { conn.Close() })}, nil
}

type forwardConn struct {
	net.Conn
	unwatch func() bool
}

func (t *forwardConn) Close() error {
	t.unwatch()
	return t.Conn.Close()
}
