package gateway

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// proxy is a peer through which clients connect.
type proxy struct {
	addr     netip.Addr
	tally    proxyTally   // guarded by proxyTable.mu
	failedAt atomic.Int64 // a copy of tally.failure for shards
}

func (p *proxy) failure() proxyFailure { return proxyFailure{p.failedAt.Load()} }

// proxyTable has the proxies with open connections. It is safe for concurrent use.
type proxyTable struct {
	mu       sync.Mutex
	byAddr   map[netip.Addr]*proxy
	loggedAt time.Time
}

// add counts a connection, and returns its proxy. It returns nil for a direct connection, and if channels never wait for a reconnect.
func (t *proxyTable) add(cfg *Config, r *http.Request) *proxy {
	socket, _ := r.Context().Value(socketKey{}).(net.Conn)
	addr, proxied := cfg.TrustedProxies.Proxy(r, socket)
	if !proxied || cfg.ReconnectGrace <= 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byAddr[addr]
	if p == nil {
		if t.byAddr == nil {
			t.byAddr = make(map[netip.Addr]*proxy)
		}
		p = &proxy{addr: addr}
		t.byAddr[addr] = p
	}
	p.tally.opened()
	return p
}

// closesForClients reports whether a request has passed a proxy that is known to send close frames in its clients' names. Other
// proxies only pass on those of browsers. A client that forges the header delays only its own events.
func closesForClients(h http.Header) bool {
	return slices.ContainsFunc(h["Via"], func(hops string) bool { return strings.Contains(hops, "Caddy") })
}

// remove counts the end of a connection with a proxy. It returns that time, whether this ending reveals a failure of the proxy, and
// whether the proxy had too few connections for that.
func (t *proxyTable) remove(cfg *Config, c *Conn, abrupt bool) (now time.Time, failed, tooSmall bool) {
	p := c.proxy
	t.mu.Lock()
	now = time.Now() // under the lock, so that the tally sees the times in order
	tooSmall = p.tally.tooSmall()
	failed = p.tally.ended(c.openedMs, now.UnixMilli(), abrupt)
	p.failedAt.Store(p.tally.failure.atMs)
	if p.tally.open == 0 {
		delete(t.byAddr, p.addr)
	}
	mustLog := failed && now.Sub(t.loggedAt) > proxyWindow // any client can cause this line
	if mustLog {
		t.loggedAt = now
	}
	t.mu.Unlock()
	if mustLog {
		cfg.Logger.Info("most connections through a proxy have ended; their channels wait for the clients", "proxy", p.addr, "reconnect_grace", cfg.ReconnectGrace)
	}
	return now, failed, tooSmall
}
