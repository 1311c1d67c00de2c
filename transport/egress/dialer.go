// Package egress opens a node's connections to everything outside the cluster, with one policy for all protocols.
//
//   - Lookups are shared and outlive the request that started them, and the last known addresses stay in use while the name servers
//     are slow or down (lookup.go). That also holds if only some queries of a lookup fail (answer.go, queries.go).
//   - A name is looked up again while it has connections. A connection whose address has left the answer is replaced (conn.go).
//   - The kernel closes a connection whose peer has disappeared, however long its request may take (keepalive.go).
//   - A client whose request gets no response stops using all of its connections (renewer.go).
//   - Connections can go through an HTTP proxy (proxy.go), and those of customers reach no private address (policy.go, apps.go).
//   - No connection reaches a node's listeners for operators and for other nodes (listeners.go).
//   - Allowlists limit the destinations, and a restored copy of a cluster has none by default (allowlist.go).
//
// Clients receive only a [DialFunc]. What else the [Dialer] needs to know about a connection travels in the context, so that it passes
// through the wrappers of client libraries; see [Trusted], [ForApps], [Watch] and [Rotation].
package egress

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// ConnectTimeout limits connecting once the addresses are known, and separately each handshake that follows.
	ConnectTimeout = 10 * time.Second
	// IdleTimeout is how long HTTP and gRPC clients keep an unused connection.
	IdleTimeout = 90 * time.Second
	// attemptDelay is how long one address has before the next is tried in parallel, as in Happy Eyeballs (RFC 8305).
	attemptDelay = 250 * time.Millisecond
)

// DialFunc opens a TCP connection to host:port.
type DialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// Resolver looks up host names. *net.Resolver implements it. One that wraps a *net.Resolver should pass it through [Observed].
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Config configures a Dialer.
type Config struct {
	Policy
	// Dial is the underlying network.
	Dial DialFunc
	// Resolver may be nil. Names are then passed to Dial, so changed addresses are not noticed, and names that the policy needs to
	// check are refused.
	Resolver Resolver
	// IsCopy reports whether the node belongs to a copy of a cluster. It may block until that is known, and may be nil.
	IsCopy func(context.Context) (bool, error)
	// IsOwn reports whether an app is the operator's, and not a customer's. With nil, all are.
	IsOwn func(app string) bool
	// Nodes returns the listeners that no connection may reach, whatever the policy allows. It may be nil.
	Nodes func() []Node
	// Interfaces returns the addresses of this machine, as net.InterfaceAddrs does. With nil, it has only loopback addresses.
	Interfaces func() ([]net.Addr, error)
	Logger     *slog.Logger
}

// Dialer is safe for concurrent use.
type Dialer struct {
	cfg     Config
	life    context.Context
	stop    context.CancelFunc
	lookups sync.WaitGroup

	mu    sync.Mutex
	names map[string]*name
}

// New returns a Dialer. It starts no goroutine before the first connection.
func New(c Config) *Dialer {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if r, ok := c.Resolver.(*net.Resolver); ok && r != nil {
		c.Resolver = Observed(r)
	}
	d := &Dialer{cfg: c, names: map[string]*name{}}
	d.life, d.stop = context.WithCancel(context.Background())
	return d
}

// Close ends all lookups and waits for them. Open connections stay open.
func (d *Dialer) Close() {
	d.mu.Lock()
	d.stop()
	for _, n := range d.names {
		n.stopTimer()
	}
	d.mu.Unlock()
	d.lookups.Wait()
}

type trustedKey struct{}

// Trusted returns a dial function that may connect to private addresses. It is for destinations that belong to the node, not to an app.
func Trusted(dial DialFunc) DialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return dial(context.WithValue(ctx, trustedKey{}, true), addr)
	}
}

type socketKey struct{}

// UnixSocket returns a context with which the Dialer takes its address for the path of a Unix socket.
func UnixSocket(ctx context.Context) context.Context {
	return context.WithValue(ctx, socketKey{}, true)
}

// Dial implements DialFunc.
func (d *Dialer) Dial(ctx context.Context, addr string) (_ net.Conn, err error) {
	to := destination{host: addr, trusted: ctx.Value(trustedKey{}) != nil, socket: ctx.Value(socketKey{}) != nil}
	if !to.socket {
		to.host, to.port, err = net.SplitHostPort(addr)
	}
	if err == nil && d.cfg.IsCopy != nil {
		to.fromCopy, err = d.cfg.IsCopy(ctx)
	}
	to.ofCustomer = d.forCustomer(ctx)
	if err == nil {
		err = cmp.Or(d.cfg.checkBeforeLookup(to), d.cfg.checkSocket(to))
	}
	if err != nil {
		return nil, err
	}
	if to.socket {
		return new(net.Dialer).DialContext(ctx, "unix", addr)
	}
	rotation, _ := ctx.Value(rotationKey{}).(*Rotation)
	if rotation == nil {
		return d.dial(ctx, to, nil)
	}
	turn := rotation.turnOf(to)
	if turn.exhausted {
		return nil, errNoOtherAddress
	}
	return d.dial(context.WithValue(ctx, rotationKey{}, nil), to, turn) // it does not apply to the proxy's name
}

// dial connects to a destination. turn is nil without a Rotation.
func (d *Dialer) dial(ctx context.Context, to destination, turn *turn) (net.Conn, error) {
	host := to.host
	if ip, err := netip.ParseAddr(host); err == nil {
		return d.dialFirst(ctx, to, []netip.Addr{ip.Unmap()}, nil, nil)
	}
	unresolved := d.cfg.proxyResolves(to) || d.cfg.Resolver == nil || host == ""
	switch unlisted := d.cfg.checkListed(to, netip.Addr{}); {
	case unresolved && unlisted != nil:
		return nil, unlisted
	case d.cfg.proxyResolves(to):
		return d.dialNameAtProxy(ctx, to)
	case unresolved:
		if d.cfg.needsAddress(to) {
			return nil, fmt.Errorf("cannot check the address of %q against the outbound settings; use an IP address", host)
		}
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout+ConnectTimeout)
		defer cancel()
		return d.connectDirectly(ctx, to, net.JoinHostPort(host, to.port))
	}
	n, addrs, err := d.resolve(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: d.cfg.explainLookup(to, err)}
	}
	if addrs = turn.allowed(addrs); len(addrs) == 0 {
		return nil, errNoOtherAddress
	}
	return d.dialFirst(ctx, to, addrs, n, turn)
}

// attempt is the result of connecting to one address.
type attempt struct {
	conn net.Conn
	ip   netip.Addr
	err  error
}

// dialFirst returns the first connection that any address accepts. If the host is a name, addresses that a lookup finds meanwhile
// are tried too.
func (d *Dialer) dialFirst(ctx context.Context, to destination, addrs []netip.Addr, n *name, turn *turn) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	results, running := make(chan attempt), 0
	defer func() {
		for cancel(); running > 0; running-- {
			if late := <-results; late.err == nil {
				late.conn.Close()
			}
		}
	}()
	var (
		next    int
		failure error
		lookup  = d.pendingLookup(n)
		delay   <-chan time.Time
	)
	for {
		if delay == nil && next < len(addrs) {
			go func(ip netip.Addr) {
				conn, err := d.dialAddress(ctx, to, ip)
				results <- attempt{conn, ip, err}
			}(addrs[next])
			next, running, delay = next+1, running+1, time.After(attemptDelay)
		}
		if running == 0 {
			return nil, failure
		}
		select {
		case <-delay:
			delay = nil
		case <-lookup:
			lookup = nil
			for _, ip := range turn.allowed(d.addresses(n)) {
				if !slices.Contains(addrs, ip) {
					addrs = append(addrs, ip)
				}
			}
		case a := <-results:
			if running--; a.err == nil {
				turn.connected(d, n, a.ip)
				return d.track(ctx, a, n), nil
			}
			if failure, delay = cmp.Or(failure, a.err), nil; ctx.Err() != nil {
				return nil, failure
			}
		}
	}
}

// dialAddress connects to the address that the policy has checked, so that a second lookup cannot yield another one (DNS rebinding).
func (d *Dialer) dialAddress(ctx context.Context, to destination, ip netip.Addr) (net.Conn, error) {
	proxied, err := d.cfg.route(to, ip)
	// The listeners come first, because the remedies of the policy's errors would not help for them.
	if err := cmp.Or(d.checkListeners(ctx, to, ip), err); err != nil {
		return nil, err
	}
	addr := net.JoinHostPort(ip.String(), to.port)
	if proxied {
		return d.tunnel(ctx, addr)
	}
	return d.connectDirectly(ctx, to, addr)
}
