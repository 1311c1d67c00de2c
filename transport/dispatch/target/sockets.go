package target

import (
	"context"
	"net"
	"sync"

	"innkeeper/transport/egress"
)

// Sockets dials and tracks the connections of one client, so that they can be reset when a request is abandoned. After an
// ordinary close the kernel keeps sending buffered data, which could arrive after later events from the next leader.
type Sockets struct {
	dial  DialFunc
	watch egress.Watch

	mu    sync.Mutex
	open  map[*socket]struct{}
	reset bool
}

// NewSockets returns Sockets that connect through dial.
func NewSockets(dial DialFunc) *Sockets {
	return &Sockets{dial: dial, open: map[*socket]struct{}{}}
}

// Dial opens a TCP connection. It has the signature that client libraries expect.
func (s *Sockets) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	conn, err := s.dial(s.watch.Context(ctx), addr)
	if err != nil {
		return nil, &Error{Stage: Connect, Err: err}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reset {
		conn.Close()
		return nil, net.ErrClosed
	}
	c := &socket{Conn: conn, owner: s}
	s.open[c] = struct{}{}
	return c, nil
}

// Moved reports whether a connection leads to an address that its host name no longer has.
func (s *Sockets) Moved() bool { return s.watch.Moved() }

// Reset closes all connections, discards their unsent data, and makes later dials fail.
func (s *Sockets) Reset() {
	s.mu.Lock()
	open := s.open
	s.open, s.reset = nil, true
	s.mu.Unlock()
	for c := range open {
		c.Close()
	}
}

type socket struct {
	net.Conn
	owner *Sockets
}

// Close always discards unsent data: clients close a connection only when it is idle or its request was abandoned.
func (c *socket) Close() error {
	c.owner.mu.Lock()
	delete(c.owner.open, c)
	c.owner.mu.Unlock()
	if tcp, ok := c.Conn.(interface{ SetLinger(seconds int) error }); ok {
		tcp.SetLinger(0)
	}
	return c.Conn.Close()
}
