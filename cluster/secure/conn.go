package secure

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"
)

// Required begins the text with which a node with a secret answers one that speaks plain text. The answer is in the protocol of
// the port, so that released nodes log it, too.
const Required = "the cluster requires a secret: set cluster.secrets to that of the other nodes"

const (
	bufferSize = 64 << 10 // read at once, as links do without TLS
	answerMax  = 4 << 10  // the first bytes of an answer that are searched for Required
	lingerFor  = time.Second
	lingerMax  = 1 << 20
)

// conn is a connection with another node.
type conn struct {
	net.Conn // as the network gave it: for addresses, deadlines and Close
	keys     *Keys
	with     *key // nil: plain text

	accept sync.Once // of the end that was dialed, with its first Read or Write
	answer func(first byte) []byte
	err    error // of accept

	in  io.Reader
	out io.Writer
}

// Read implements net.Conn. On a connection that was accepted the first one makes the handshake, within its deadline.
func (c *conn) Read(b []byte) (int, error) {
	if c.accept.Do(c.accepted); c.err != nil {
		return 0, c.err
	}
	return c.in.Read(b)
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.accept.Do(c.accepted); c.err != nil {
		return 0, c.err
	}
	return c.out.Write(b)
}

// NetConn returns the network's connection, as that of tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Close implements net.Conn. It does not wait for anything, as that of TLS may.
func (c *conn) Close() error {
	c.keys.untrack(c)
	return c.Conn.Close()
}

// buffered reads the network in large pieces: TLS asks for the head of each record on its own.
type buffered struct {
	net.Conn
	in io.Reader
}

func (b buffered) Read(p []byte) (int, error) { return b.in.Read(p) }

// Listen wraps a listener. answer gives what a node that speaks plain text is told where that is not allowed, by the first byte
// that it sent; it should contain Required.
func (k *Keys) Listen(ln net.Listener, answer func(first byte) []byte) net.Listener {
	if k == nil {
		return ln
	}
	return &listener{ln, k, answer}
}

type listener struct {
	net.Listener
	keys   *Keys
	answer func(first byte) []byte
}

// Accept implements net.Listener. It does not wait for what the peer says.
func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: raw, keys: l.keys, answer: l.answer}, nil
}

// accepted finds out what the peer speaks. What it writes fits into the buffers of a new connection, so it needs no deadline.
func (c *conn) accepted() {
	var first [1]byte
	if _, c.err = io.ReadFull(c.Conn, first[:]); c.err != nil {
		return
	}
	in := io.MultiReader(bytes.NewReader(first[:]), c.Conn)
	l := c.keys.inUse.Load()
	c.in, c.out = in, c.Conn
	switch {
	case first[0] != recordHandshake && !l.plain:
		c.keys.peers.refused(c.RemoteAddr(), errors.New("it has no cluster secret"))
		c.refuse(in, c.answer(first[0]))
		c.err = errRequired
		return
	case first[0] == recordHandshake && len(l.keys) == 0:
		c.keys.peers.offered(c.RemoteAddr())
		c.refuse(in, refusal)
		c.err = errors.New("secure: the connecting node has a cluster secret, but this node has none")
		return
	case first[0] == recordHandshake:
		cfg, with := l.accept(func() { c.keys.peers.refused(c.RemoteAddr(), errors.New("it has a different cluster secret")) })
		secured := tls.Server(buffered{c.Conn, bufio.NewReaderSize(in, bufferSize)}, cfg)
		if err := secured.Handshake(); err != nil {
			c.err = fmt.Errorf("secure: %w", err)
			return
		}
		c.with, c.in, c.out = *with, secured, secured
	}
	if !c.keys.track(c) {
		c.err = net.ErrClosed
	}
}

// refuse answers a peer, and reads what it sends until it has had time to read that: closing before would discard the answer.
func (c *conn) refuse(in io.Reader, answer []byte) {
	if len(answer) == 0 {
		return
	}
	if _, err := c.Conn.Write(answer); err != nil {
		return
	}
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		half.CloseWrite()
	}
	c.Conn.SetReadDeadline(time.Now().Add(lingerFor))
	io.CopyN(io.Discard, in, lingerMax)
}

// Dialer connects to an address. Refused connections are syscall.ECONNREFUSED.
type Dialer func(ctx context.Context, addr string) (net.Conn, error)

// Dial connects to another node with dial. A peer without a secret is spoken to in plain text where that is allowed.
func (k *Keys) Dial(ctx context.Context, addr string, dial Dialer) (net.Conn, error) {
	raw, err := dial(ctx, addr)
	if err != nil || k == nil {
		if k != nil {
			k.peers.forget(addr)
		}
		return raw, err
	}
	l := k.inUse.Load()
	if len(l.keys) == 0 {
		return k.dialed(&conn{Conn: raw, in: &plainReader{conn: raw, keys: k, addr: addr, why: errRequired}, out: raw})
	}
	cfg, with := l.dial()
	secured := tls.Client(buffered{raw, bufio.NewReaderSize(raw, bufferSize)}, cfg)
	if err = secured.HandshakeContext(ctx); err == nil {
		k.peers.forget(addr)
		return k.dialed(&conn{Conn: raw, with: *with, in: secured, out: secured})
	}
	raw.Close()
	why := reason(err)
	if why == nil || ctx.Err() != nil {
		return nil, fmt.Errorf("secure: %w", err)
	}
	if !l.plain {
		k.peers.refuses(addr, why)
		return nil, fmt.Errorf("secure: %s is refused: %w (%w)", addr, why, err) // callers tell an end of the connection by err
	}
	if raw, err = dial(ctx, addr); err != nil {
		return nil, err
	}
	return k.dialed(&conn{Conn: raw, in: &plainReader{conn: raw, keys: k, addr: addr, why: errOtherSecret}, out: raw})
}

// dialed finishes a connection.
func (k *Keys) dialed(c *conn) (net.Conn, error) {
	c.keys = k
	c.accept.Do(func() {})
	if !k.track(c) {
		c.Conn.Close()
		return nil, net.ErrClosed
	}
	return c, nil
}

// plainReader reads from a peer that is spoken to in plain text, and fails if its first words are that it requires a secret.
type plainReader struct {
	conn  net.Conn
	keys  *Keys
	addr  string // that was dialed
	why   error  // what it means if the peer does
	heard bool
	first []byte // not yet read
}

func (r *plainReader) Read(b []byte) (int, error) {
	if !r.heard {
		buf := make([]byte, answerMax)
		n, err := r.conn.Read(buf)
		if n == 0 {
			return 0, err
		}
		if bytes.Contains(buf[:n], []byte(Required)) {
			r.keys.peers.refuses(r.addr, r.why)
			return 0, fmt.Errorf("secure: %s is refused: %w", r.addr, r.why)
		}
		r.keys.peers.forget(r.addr)
		r.heard, r.first = true, buf[:n]
	}
	if len(r.first) > 0 {
		n := copy(b, r.first)
		r.first = r.first[n:]
		return n, nil
	}
	return r.conn.Read(b)
}
