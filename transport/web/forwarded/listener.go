package forwarded

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/pires/go-proxyproto"
)

// headerTimeout is how long a trusted proxy may take to begin. Without a PROXY header by then, none is expected.
const headerTimeout = 5 * time.Second

func init() {
	// nginx sends an IPv4 address in a TCP6 header when its client and its server differ in the family.
	proxyproto.V1AcceptIPv4InTCP6 = true
}

// Listener reads the PROXY protocol, version 1 or 2, on connections of trusted proxies. It may be missing there: proxies send
// health checks without it, and others use headers instead.
func (t Trusted) Listener(l net.Listener) net.Listener {
	if len(t) == 0 {
		return l
	}
	return &listener{proxyproto.Listener{Listener: l, ReadHeaderTimeout: headerTimeout, ConnPolicy: t.policy}}
}

func (t Trusted) policy(o proxyproto.ConnPolicyOptions) (proxyproto.Policy, error) {
	if peer, err := netip.ParseAddrPort(o.Upstream.String()); err == nil && t.has(peer.Addr().Unmap().WithZone("")) {
		return proxyproto.USE, nil
	}
	return proxyproto.SKIP, nil
}

type listener struct{ proxyproto.Listener }

// Accept implements net.Listener. It does not wait for the header.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if p, ok := c.(*proxyproto.Conn); ok {
		return &conn{Conn: p, below: p.Raw()}, nil
	}
	return c, err
}

// conn is a connection from a proxy with the address of its client. It passes on what the gateway and event streams need of
// a socket beyond net.Conn.
type conn struct {
	net.Conn
	below  net.Conn // that Conn writes to
	client net.Addr // nil: Conn knows it
	dry    bool     // Conn has nothing more that it read ahead
}

// Read implements net.Conn. One that does not fill its buffer has taken all that was read ahead, and nothing is from then on.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n < len(p) {
		c.dry = true
	}
	return n, err
}

// Direct says whether what the client says can be read from the socket of SyscallConn.
func (c *conn) Direct() bool {
	if c.client == nil {
		return c.dry
	}
	below, ok := c.below.(interface{ Direct() bool })
	return !ok || below.Direct()
}

// RemoteAddr implements net.Conn. A PROXY header can also name a Unix socket, which says nothing here.
func (c *conn) RemoteAddr() net.Addr {
	if c.client != nil {
		return c.client
	}
	if addr, ok := c.Conn.RemoteAddr().(*net.TCPAddr); ok {
		return addr
	}
	return c.below.RemoteAddr()
}

// NetConn returns the connection below, as that of tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.below }

// SyscallConn implements syscall.Conn. Unless Direct is true it is for writing: bytes that were read ahead are in Conn.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	if socket, ok := c.below.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// CloseWrite ends what is sent and goes on reading, as that of net.TCPConn does.
func (c *conn) CloseWrite() error {
	if half, ok := c.below.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
