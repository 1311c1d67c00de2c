package egress

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// refreshInterval is how long an answer is used before the name is looked up again. The resolver does not report TTLs.
	refreshInterval = 5 * time.Second
	// lookupTimeout leaves the resolver time to try several name servers, for 5 seconds each by default.
	lookupTimeout = 30 * time.Second
	// staleWait is how long a dial waits for a lookup before it uses the previous answer (serve-stale, RFC 8767).
	staleWait = 250 * time.Millisecond
	// slowLookup is the duration above which a lookup is logged.
	slowLookup = 2 * time.Second
	// maxAge is how long an address is used after the last answer that contained it.
	maxAge = 24 * time.Hour
	// maxNames is the number of names above which those without connections are evicted.
	maxNames = 4096
)

// name is what the Dialer knows about one host name. Dialer.mu guards it.
type name struct {
	host string

	answer
	err      error     // of the last lookup
	checked  time.Time // when the last lookup ended
	degraded bool      // the last lookup failed or was slow

	pending   chan struct{} // closed when the running lookup ends; nil if there is none
	timer     *time.Timer   // starts the next lookup while there are connections
	conns     map[*conn]struct{}
	preferred netip.Addr // accepted the last connection
}

func (n *name) stopTimer() {
	if n.timer != nil {
		n.timer.Stop()
		n.timer = nil
	}
}

// resolve returns the addresses of a host, in the order in which to try them.
func (d *Dialer) resolve(ctx context.Context, host string) (*name, []netip.Addr, error) {
	d.mu.Lock()
	n := d.names[host]
	if n == nil {
		d.evict()
		n = &name{host: host, conns: map[*conn]struct{}{}}
		d.names[host] = n
	}
	n.answer = n.unexpired(time.Now())
	if len(n.addrs) == 0 || time.Since(n.checked) >= refreshInterval {
		d.startLookup(n)
	}
	pending := n.pending
	var impatient <-chan time.Time
	switch {
	case pending == nil:
	case len(n.addrs) > 0 && n.degraded:
		pending = nil
	case len(n.addrs) > 0, n.err != nil && time.Since(n.checked) < lookupTimeout: // a recent error is more useful than a timeout
		impatient = time.After(staleWait)
	}
	d.mu.Unlock()

	if pending != nil {
		select {
		case <-pending:
		case <-impatient:
		case <-ctx.Done():
			return nil, nil, &net.DNSError{UnwrapErr: ctx.Err(), Err: "the name servers have not answered yet", Name: host, IsTimeout: true}
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case len(n.addrs) > 0:
		return n, dialOrder(n.addrs, n.preferred), nil
	case n.err != nil:
		return nil, nil, n.err
	}
	return nil, nil, net.ErrClosed
}

// evict removes the unused name with the oldest lookup if there are too many.
func (d *Dialer) evict() {
	if len(d.names) < maxNames {
		return
	}
	var oldest *name
	for _, n := range d.names {
		if len(n.conns) == 0 && n.pending == nil && (oldest == nil || n.checked.Before(oldest.checked)) {
			oldest = n
		}
	}
	if oldest != nil {
		delete(d.names, oldest.host)
	}
}

// startLookup starts a lookup unless one is running. The caller holds d.mu.
func (d *Dialer) startLookup(n *name) {
	if n.pending != nil || d.life.Err() != nil {
		return
	}
	n.stopTimer()
	n.pending = make(chan struct{})
	d.lookups.Go(func() {
		ctx, cancel := context.WithTimeout(d.life, lookupTimeout)
		defer cancel()
		began := time.Now()
		found := lookUp(ctx, d.cfg.Resolver, n.host)
		took := time.Since(began)
		if changed := d.finishLookup(n, found, took); changed && d.life.Err() == nil {
			d.logLookup(n.host, found.err, took)
		}
	})
}

// finishLookup stores a result, and reports whether lookups of the name have become degraded or have recovered.
func (d *Dialer) finishLookup(n *name, found result, took time.Duration) (changed bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(n.pending)
	n.pending, n.err, n.checked = nil, found.err, time.Now()
	n.answer = n.unexpired(n.checked).updated(found, n.checked)
	for c := range n.conns {
		if len(n.addrs) > 0 && !slices.Contains(n.addrs, c.ip) {
			c.retire()
		}
	}
	d.scheduleLookup(n)
	degraded := found.err != nil && !notFound(found.err) || took > slowLookup
	changed, n.degraded = degraded != n.degraded, degraded
	return changed
}

func notFound(err error) bool {
	e, ok := errors.AsType[*net.DNSError](err)
	return ok && e.IsNotFound
}

func (d *Dialer) logLookup(host string, err error, took time.Duration) {
	switch log := d.cfg.Logger.With("host", host); {
	case err != nil && !notFound(err):
		log.Warn("DNS lookup failed; any addresses from earlier lookups stay in use", "err", err)
	case took > slowLookup:
		log.Warn("DNS lookup is slow; check that all of this machine's name servers answer", "took", took.Round(time.Millisecond))
	default:
		log.Info("DNS lookups have recovered")
	}
}

// scheduleLookup keeps the addresses of a name current while it has connections. The caller holds d.mu.
func (d *Dialer) scheduleLookup(n *name) {
	if len(n.conns) == 0 || n.pending != nil || n.timer != nil || d.life.Err() != nil {
		return
	}
	n.timer = time.AfterFunc(refreshInterval-time.Since(n.checked), func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(n.conns) > 0 {
			d.startLookup(n)
		}
	})
}

// pendingLookup returns a channel that is closed when the running lookup ends. It returns nil without a name or a lookup.
func (d *Dialer) pendingLookup(n *name) <-chan struct{} {
	if n == nil {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return n.pending
}

func (d *Dialer) addresses(n *name) []netip.Addr {
	d.mu.Lock()
	defer d.mu.Unlock()
	return n.addrs
}

// dialOrder puts the preferred address first, and then alternates between IPv4 and IPv6, so that a broken family delays little.
func dialOrder(addrs []netip.Addr, preferred netip.Addr) []netip.Addr {
	rest, order := slices.Clone(addrs), make([]netip.Addr, 0, len(addrs))
	for i := slices.Index(rest, preferred); len(rest) > 0; {
		i = max(i, 0)
		last := rest[i]
		order, rest = append(order, last), slices.Delete(rest, i, i+1)
		i = slices.IndexFunc(rest, func(ip netip.Addr) bool { return ip.Is4() != last.Is4() })
	}
	return order
}
