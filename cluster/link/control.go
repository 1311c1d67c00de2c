package link

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/rawsocket"
)

// Leases and placement must not wait behind messages. Priority within the data connection would not be enough, because the kernel's
// buffers are already full when it matters. Their requests therefore use a control connection, which the caller dials when it first
// needs one in a session. Until it is established, they use the data connection.

const (
	serviceControl = 'C' // followed by the boot IDs of both ends and the dialer's node ID; accepted with pongByte

	// controlRetry is the pause after a control connection has failed.
	controlRetry = 250 * time.Millisecond
	// controlLag is how far a control connection may fall behind the data connection before it counts as broken.
	controlLag = 500 * time.Millisecond
)

// controlConn is one end of a control connection. The dialer sends requests and pings, and the acceptor answers them.
type controlConn struct {
	conn   net.Conn
	socket *rawsocket.Conn // nil if conn cannot be written without blocking
	links  *Manager
	wake   wakeup.Signal

	mu      sync.Mutex
	queue   []byte
	backlog bool // the writer goroutine has work, and only it may write
	closed  bool
	pinged  time.Time // when the unanswered ping was sent; zero if there is none
}

func newControlConn(conn net.Conn, l *Manager) *controlConn {
	return &controlConn{conn: conn, socket: socketOf(conn), links: l, wake: wakeup.New()}
}

// controlService opens and accepts control connections.
type controlService struct {
	links     *Manager
	isControl func(kind byte) bool
}

// connFor returns the control connection for a kind of request, or nil if the request has to use the data connection.
func (s controlService) connFor(node string, kind byte) *controlConn {
	l := s.links
	p := l.peer(node)
	if p == nil || kind != kindReach && kind != kindQueueDelay && !s.isControl(kind) {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session != 0 && p.controlled != p.session {
		p.controlled = p.session
		session, boot := p.lasts, p.out.boot
		l.wg.Go(func() { p.keepControl(session, boot) }) // the session keeps run, and thereby wg, alive
	}
	return p.control
}

// keepControl maintains the control connection until the session ends.
func (p *peerLink) keepControl(session context.Context, boot string) {
	for {
		if conn, err := p.dialControl(session, boot); err == nil {
			c := newControlConn(conn, p.links)
			p.mu.Lock()
			if session.Err() == nil {
				p.control = c
			}
			p.mu.Unlock()
			c.run(session, func(f frame) {
				if f.typ == frameResponse {
					p.links.requests.answered(p.node, f)
				}
			}, c.ponged)
			p.mu.Lock()
			if p.control == c {
				p.control = nil
			}
			p.mu.Unlock()
			p.links.requests.drop(ErrDown, func(call *call) bool { return call.control == c })
		}
		if !sleep.For(session, controlRetry) {
			return
		}
	}
}

func (p *peerLink) dialControl(session context.Context, boot string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(session, dialTimeoutVia(p.via()))
	defer cancel()
	me := p.links.me
	conn, _, err := p.connect(ctx, p.knownAddrs(), appendNodeID(appendNodeID(appendNodeID([]byte{serviceControl}, boot), me.Boot), me.Node)...)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	_, err = io.ReadFull(conn, make([]byte, 1))
	if !stop() || err != nil {
		conn.Close()
		return nil, errors.Join(err, ctx.Err())
	}
	return conn, nil
}

// accept serves a control connection of a linked peer until the session ends.
func (s controlService) accept(conn net.Conn) {
	l := s.links
	defer conn.Close()
	defer context.AfterFunc(l.ctx, func() { conn.Close() })()
	conn.SetDeadline(time.Now().Add(l.timeout))
	var want string
	var from Peer
	for _, field := range []*string{&want, &from.Boot, &from.Node} {
		var err error
		if *field, err = readNodeID(conn); err != nil {
			return
		}
	}
	p := l.peer(from.Node)
	if p == nil || want != l.me.Boot {
		return
	}
	p.mu.Lock()
	session, linked := p.lasts, p.session != 0 && p.in.from == from
	p.mu.Unlock()
	if !linked {
		return
	}
	if _, err := conn.Write([]byte{pongByte}); err != nil {
		return
	}
	conn.SetDeadline(time.Time{})
	ctx, cancel := context.WithCancel(session)
	defer cancel()
	c := newControlConn(conn, l)
	c.run(ctx, func(f frame) {
		if f.typ == frameRequest {
			l.requests.runHandler(ctx, from, f, func(_ context.Context, status byte, prefix, body []byte) {
				if !c.send(frameResponse, status, prefix, body) {
					conn.Close() // tells the caller that the response is lost
				}
			})
		}
	}, func() { c.send(framePing, 0, nil, nil) })
}

// run reads and writes until the connection or ctx ends.
func (c *controlConn) run(ctx context.Context, onFrame func(frame), onPing func()) {
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { c.conn.Close() })
	writer.Go(func() {
		c.write(ctx)
		cancel()
	})
	br := bufio.NewReader(c.conn)
	for {
		f, err := readFrame(br, largeFrames*c.links.frameMax)
		if err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.closed = true
			return
		}
		if f.typ == framePing {
			onPing()
			continue
		}
		c.links.count.framesReceived.Add(1)
		c.links.count.bytesReceived.Add(uint64(frameHeader + len(f.payload)))
		onFrame(f)
	}
}

// write writes what send could not write without blocking.
func (c *controlConn) write(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		c.mu.Lock()
		buf, backlog := c.queue, c.backlog
		c.queue = nil
		c.mu.Unlock()
		if !backlog {
			continue // the previous round has served this wake-up too, and the senders are writing again
		}
		if c.flush() != nil || writeAll(c.links, c.conn, buf) != nil {
			return
		}
		c.mu.Lock()
		c.backlog = len(c.queue) > 0
		c.mu.Unlock()
	}
}

// flush writes the bytes that the socket did not accept from writeQueue.
func (c *controlConn) flush() error {
	if c.socket == nil {
		return nil
	}
	c.conn.SetWriteDeadline(time.Now().Add(c.links.timeout))
	return c.socket.Flush()
}

// writeQueue writes the queue on the caller's goroutine if it is short, and reports whether the socket has accepted all of it. mu is held.
func (c *controlConn) writeQueue() bool {
	if c.backlog || c.socket == nil || len(c.queue) > turnBytes {
		return false
	}
	rest, err := c.socket.NeverBlock(func() error { return writeAll(c.links, c.conn, c.queue) })
	if err != nil {
		c.socket.Close() // ends run
	}
	c.queue = c.queue[:0]
	return !rest
}

// send writes or queues a frame, and never blocks. It returns false if the connection is closed or its queue is full. A request is
// preceded by a ping, because its response may take long even on a working connection.
func (c *controlConn) send(typ frameType, kind byte, prefix, payload []byte) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || len(c.queue) > c.links.queueBytes || len(payload) > largeFrames*c.links.frameMax {
		return false
	}
	if typ == frameRequest && c.pinged.IsZero() {
		c.queue, c.pinged = appendFrameHeader(c.queue, framePing, 0, 0), time.Now()
	}
	c.queue = append(append(appendFrameHeader(c.queue, typ, kind, len(prefix)+len(payload)), prefix...), payload...)
	if typ != framePing {
		c.links.count.framesSent.Add(1)
	}
	if !c.writeQueue() {
		c.backlog = true
		c.wake.Raise()
	}
	return true
}

func (c *controlConn) ponged() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pinged = time.Time{}
}

// compare closes the connection if the data connection has answered a ping that is much newer than its own unanswered one. Unlike a
// timeout, this tells a broken connection from a peer that is slow or paused.
func (c *controlConn) compare(answered time.Time) {
	c.mu.Lock()
	broken := !c.pinged.IsZero() && answered.Sub(c.pinged) > controlLag && time.Since(answered) < controlLag
	c.mu.Unlock()
	if broken {
		c.conn.Close()
	}
}
