package egress

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"
)

// drainTime is how long a connection without a Watch stays open after its address has changed.
const drainTime = 15 * time.Second

// Watch tells a client that one of its connections leads to an outdated address, so that it can reconnect between two requests. The
// Dialer closes such a connection itself only if it has no Watch. The zero value is ready to use.
type Watch struct{ moved atomic.Bool }

type watchKey struct{}

// Context returns the context with which to dial the client's connections. A Watch that ctx already has takes precedence.
func (w *Watch) Context(ctx context.Context) context.Context {
	if ctx.Value(watchKey{}) != nil {
		return ctx
	}
	return context.WithValue(ctx, watchKey{}, w)
}

// Moved reports whether the client should replace its connections.
func (w *Watch) Moved() bool { return w.moved.Load() }

// conn is a connection to a host name. Dialer.mu guards its state.
type conn struct {
	net.Conn
	dialer *Dialer
	name   *name // nil if the proxy has resolved it
	ip     netip.Addr
	watch  *Watch // may be nil

	retired bool
	timer   *time.Timer // retires or closes it; may be nil
}

func (d *Dialer) newConn(ctx context.Context, raw net.Conn) *conn {
	watch, _ := ctx.Value(watchKey{}).(*Watch)
	return &conn{Conn: raw, dialer: d, watch: watch}
}

// track registers a new connection with its name, if it has one.
func (d *Dialer) track(ctx context.Context, a attempt, n *name) net.Conn {
	if n == nil {
		return a.conn
	}
	c := d.newConn(ctx, a.conn)
	c.name, c.ip = n, a.ip
	d.mu.Lock()
	defer d.mu.Unlock()
	n.conns[c], n.preferred = struct{}{}, a.ip
	if len(n.addrs) > 0 && !slices.Contains(n.addrs, a.ip) {
		c.retire()
	}
	d.scheduleLookup(n)
	return c
}

// retire has the connection replaced. The caller holds Dialer.mu.
func (c *conn) retire() {
	if c.retired {
		return
	}
	c.retired = true
	if c.watch != nil {
		c.watch.moved.Store(true)
	} else {
		c.timer = time.AfterFunc(drainTime, func() { c.Close() })
	}
}

func (c *conn) Close() error {
	c.dialer.mu.Lock()
	if c.retired = true; c.timer != nil {
		c.timer.Stop()
	}
	if n := c.name; n != nil {
		if delete(n.conns, c); len(n.conns) == 0 {
			n.stopTimer()
		}
	}
	c.dialer.mu.Unlock()
	return c.Conn.Close()
}

// SetLinger lets targets reset a connection, which discards its unsent data.
func (c *conn) SetLinger(seconds int) error { return setLinger(c.Conn, seconds) }

func setLinger(c net.Conn, seconds int) error {
	if tcp, ok := c.(interface{ SetLinger(seconds int) error }); ok {
		return tcp.SetLinger(seconds)
	}
	return nil
}
