package link

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"time"
)

// A new session costs a full sync, and leaves partitions with one copy until their replicas have caught up. A relayed connection
// therefore moves to the direct path without losing a byte when that path has recovered (make before break):
//
//  1. The dialer connects directly and names the relayed connection. The acceptor confirms.
//  2. The dialer writes an end marker on the old connection, and continues on the new one.
//  3. When the acceptor has read that marker, it does the same.
//  4. When the dialer has read the acceptor's marker, it closes the old connection.
//
// On the old connection, each write is a record with a length prefix, and the end marker is an empty record. The new one has no framing.

const (
	serviceMovable = 'V' // followed by a moveToken, and then by records that begin with another service
	serviceMove    = 'W' // followed by the moveToken of an open connection; confirmed with pongByte

	recordHeader = 4
	recordMax    = 64 << 10
)

// moveToken identifies a movable connection.
type moveToken [16]byte

// movableConn is one end of a connection that can move once.
type movableConn struct {
	net.Conn // the relayed connection
	token    moveToken
	onClose  func()
	drained  chan struct{} // closed when the peer's end marker has been read
	closed   chan struct{}
	closing  sync.Once

	left    int  // unread bytes of the current record; owned by the reader
	readNew bool // likewise

	writing  chan struct{} // held during a write. It is not a mutex, because waiting for one would stop the simulator's clock.
	writeNew bool
	record   []byte

	mu                          sync.Mutex
	direct                      net.Conn // nil until the move begins
	readDeadline, writeDeadline time.Time
}

func newMovableConn(relayed net.Conn, token moveToken) *movableConn {
	return &movableConn{Conn: relayed, token: token, onClose: func() {}, writing: make(chan struct{}, 1), drained: make(chan struct{}), closed: make(chan struct{})}
}

// movablePreamble wraps the preamble of a service, and returns the token that it has chosen.
func movablePreamble(inner []byte) (token moveToken, preamble []byte) {
	rand.Read(token[:])
	return token, appendRecord(append([]byte{serviceMovable}, token[:]...), inner)
}

func appendRecord(dst, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(data))), data...)
}

// Read implements net.Conn.
func (c *movableConn) Read(b []byte) (int, error) {
	if !c.readNew && c.left == 0 {
		var header [recordHeader]byte
		if _, err := io.ReadFull(c.Conn, header[:]); err != nil {
			return 0, err
		}
		size := binary.BigEndian.Uint32(header[:])
		if size > recordMax || size == 0 && c.target() == nil {
			return 0, errWire
		}
		if c.left, c.readNew = int(size), size == 0; c.readNew {
			close(c.drained)
		}
	}
	if c.readNew {
		return c.direct.Read(b) // it no longer changes
	}
	n, err := c.Conn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, err
}

// Write implements net.Conn.
func (c *movableConn) Write(b []byte) (written int, err error) {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if c.writeNew {
		return c.direct.Write(b)
	}
	for written < len(b) {
		n := min(len(b)-written, recordMax)
		c.record = appendRecord(c.record[:0], b[written:][:n])
		if _, err := c.Conn.Write(c.record); err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}

// Close implements net.Conn.
func (c *movableConn) Close() error {
	c.closing.Do(func() {
		close(c.closed)
		c.onClose()
	})
	if direct := c.target(); direct != nil {
		direct.Close()
	}
	return c.Conn.Close()
}

// SetDeadline implements net.Conn.
func (c *movableConn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn. Errors are ignored, because the old connection is closed after a move.
func (c *movableConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.readDeadline = t; c.direct != nil {
		c.direct.SetReadDeadline(t)
	}
	select {
	case <-c.drained:
	default:
		c.Conn.SetReadDeadline(t)
	}
	return nil
}

// SetWriteDeadline is SetReadDeadline for writes.
func (c *movableConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writeDeadline = t; c.direct != nil {
		c.direct.SetWriteDeadline(t)
	}
	c.Conn.SetWriteDeadline(t)
	return nil
}

func (c *movableConn) target() net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.direct
}

// adopt makes direct the connection to move to, and writes the confirmation, if there is one. It fails if this one is closed.
func (c *movableConn) adopt(direct net.Conn, confirmation ...byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.closed:
		return false
	default:
	}
	if len(confirmation) > 0 {
		direct.SetWriteDeadline(time.Now().Add(pongTimeout))
		if _, err := direct.Write(confirmation); err != nil {
			return false
		}
	}
	c.direct = direct
	direct.SetReadDeadline(c.readDeadline)
	direct.SetWriteDeadline(c.writeDeadline)
	return true
}

// switchWrites writes the end marker. Later writes use the direct connection.
func (c *movableConn) switchWrites(timeout time.Duration) error {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	c.Conn.SetWriteDeadline(time.Now().Add(timeout))
	c.writeNew, c.record = true, nil
	_, err := c.Conn.Write(appendRecord(nil, nil))
	return err
}

// awaitDrained waits until everything that the peer wrote on the old connection has been read.
func (c *movableConn) awaitDrained(ctx context.Context) error {
	select {
	case <-c.drained:
		return nil
	case <-c.closed:
		return net.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// move is the dialer's side of a move. It returns the address that answered. After an error, the caller must close the connection.
func (c *movableConn) move(ctx context.Context, network Net, addrs []string, timeout time.Duration) (addr string, err error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	direct, addr, err := dialService(dialing, network, addrs, append([]byte{serviceMove}, c.token[:]...)...)
	if err != nil {
		return "", err
	}
	stop := context.AfterFunc(dialing, func() { direct.Close() })
	_, err = io.ReadFull(direct, make([]byte, 1))
	if !stop() || err != nil || !c.adopt(direct) {
		direct.Close()
		return "", errLinkRerouted
	}
	if err := c.switchWrites(timeout); err != nil {
		return "", err
	}
	ctx, cancel = context.WithTimeout(ctx, timeout)
	defer cancel()
	defer c.Conn.Close()
	return addr, c.awaitDrained(ctx)
}

// moveAcceptor is the acceptor's side of movable connections.
type moveAcceptor struct {
	links *Manager
	open  sync.Map // moveToken → *movableConn
}

func (a *moveAcceptor) readToken(conn net.Conn) (token moveToken, ok bool) {
	defer context.AfterFunc(a.links.ctx, func() { conn.Close() })()
	conn.SetDeadline(time.Now().Add(a.links.timeout))
	if _, err := io.ReadFull(conn, token[:]); err != nil {
		conn.Close()
		return token, false
	}
	conn.SetDeadline(time.Time{})
	return token, true
}

// serveMovable wraps a relayed connection, and serves the service that it names next.
func (a *moveAcceptor) serveMovable(conn net.Conn) {
	token, ok := a.readToken(conn)
	if _, nested := conn.(*movableConn); !ok || nested {
		conn.Close()
		return
	}
	c := newMovableConn(conn, token)
	c.onClose = func() { a.open.CompareAndDelete(token, c) }
	a.open.Store(token, c)
	a.links.mux.slots <- struct{}{}
	a.links.mux.serve(c)
}

// serveMove moves a connection to the direct one that names it.
func (a *moveAcceptor) serveMove(direct net.Conn) {
	token, ok := a.readToken(direct)
	found, _ := a.open.LoadAndDelete(token)
	c, _ := found.(*movableConn)
	if !ok || c == nil {
		direct.Close()
		return
	}
	ctx, cancel := context.WithTimeout(a.links.ctx, a.links.timeout)
	defer cancel()
	if !c.adopt(direct, pongByte) || c.awaitDrained(ctx) != nil || c.switchWrites(a.links.timeout) != nil {
		direct.Close()
		c.Close()
		return
	}
	// The dialer closes first, because a relay discards what is in flight as soon as either end closes.
	defer context.AfterFunc(ctx, func() { c.Conn.Close() })()
	c.mu.Lock()
	c.Conn.SetReadDeadline(time.Time{})
	c.mu.Unlock()
	io.Copy(io.Discard, c.Conn)
	c.Conn.Close()
}
