package egress

import (
	"context"
	"errors"
	"net/netip"
	"slices"
)

var errNoOtherAddress = errors.New("all addresses of the host have been tried")

// Rotation lets a client try each address of a name in turn. It is for servers that accept a connection and then prove unsuitable, such
// as the standby of a database. Between two calls of Next, all connections to one host and port go to the same address.
//
// The zero value is ready to use. A Rotation is not safe for concurrent dials.
type Rotation struct{ turns map[destination]*turn }

type rotationKey struct{}

// Context returns the context with which to dial.
func (r *Rotation) Context(ctx context.Context) context.Context {
	return context.WithValue(ctx, rotationKey{}, r)
}

// Next rejects the addresses that were used since its last call, and reports whether any host has another one. Dials without a Rotation
// then also start with another address, so a client whose time runs out at one address does not begin there again.
func (r *Rotation) Next() (more bool) {
	for _, t := range r.turns {
		t.advance()
		more = more || !t.exhausted
	}
	return more
}

func (r *Rotation) turnOf(to destination) *turn {
	if r.turns == nil {
		r.turns = map[destination]*turn{}
	}
	if r.turns[to] == nil {
		r.turns[to] = new(turn)
	}
	return r.turns[to]
}

// turn is the state of one destination in a Rotation. A nil turn allows every address.
type turn struct {
	dialer    *Dialer
	name      *name
	current   netip.Addr // invalid until an address of the name has accepted a connection
	rejected  []netip.Addr
	exhausted bool
}

func (t *turn) allowed(addrs []netip.Addr) []netip.Addr {
	switch {
	case t == nil:
		return addrs
	case t.current.IsValid():
		return []netip.Addr{t.current}
	}
	return slices.DeleteFunc(slices.Clone(addrs), func(ip netip.Addr) bool { return slices.Contains(t.rejected, ip) })
}

func (t *turn) connected(d *Dialer, n *name, ip netip.Addr) {
	if t != nil {
		t.dialer, t.name, t.current = d, n, ip
	}
}

func (t *turn) advance() {
	if !t.current.IsValid() { // No address has accepted a connection, or the Dialer has not resolved the host.
		t.exhausted = true
		return
	}
	last := t.current
	t.rejected, t.current = append(t.rejected, last), netip.Addr{}
	t.dialer.mu.Lock()
	defer t.dialer.mu.Unlock()
	after := slices.Index(t.name.addrs, last) + 1
	rest := t.allowed(slices.Concat(t.name.addrs[after:], t.name.addrs[:after]))
	if t.exhausted = len(rest) == 0; !t.exhausted {
		t.name.preferred = rest[0]
	}
}
