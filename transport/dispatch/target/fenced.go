package target

import (
	"context"
	"net"
	"sync/atomic"
)

// Settings that the HTTP and gRPC targets share.
const (
	MaxReplyBytes = 64 << 10
	UserAgent     = "innkeeper"
)

// FencedDialer returns a dial function for package http whose connections are reset, not closed, while unanswered counts a request. A closed
// connection keeps delivering what the kernel has buffered, for minutes after a network partition, while the next leader sends later events.
// Its errors are of the type *DialError. A nil dial uses the machine's network.
func FencedDialer(dial DialFunc, unanswered *atomic.Int64) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if dial == nil {
		dial = HostDial
	}
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		if err != nil {
			return nil, &DialError{err}
		}
		return &fencedConn{conn, unanswered}, nil
	}
}

// HostDial opens a TCP connection on the machine's network.
func HostDial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

type fencedConn struct {
	net.Conn
	unanswered *atomic.Int64
}

func (c *fencedConn) Close() error {
	if tcp, ok := c.Conn.(interface{ SetLinger(seconds int) error }); ok && c.unanswered.Load() > 0 {
		tcp.SetLinger(0)
	}
	return c.Conn.Close()
}

// DialError marks an error of a dial function.
type DialError struct{ Err error }

func (e *DialError) Error() string { return e.Err.Error() }
func (e *DialError) Unwrap() error { return e.Err }
