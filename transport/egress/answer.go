package egress

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

// family is IPv4 or IPv6.
type family int

const (
	ipv4 family = iota
	ipv6
)

func familyOf(ip netip.Addr) family {
	if ip.Is4() {
		return ipv4
	}
	return ipv6
}

// result is the outcome of one lookup, which consists of an A and an AAAA query for the name in each search domain.
type result struct {
	addrs  []netip.Addr
	source string     // the fully qualified name that has addrs; empty if it is unknown
	failed []question // the queries that no name server has answered
	err    error      // also set if only some queries have failed
}

func lookUp(ctx context.Context, resolver Resolver, host string) result {
	queries := new(queryLog)
	addrs, err := resolver.LookupNetIP(queries.context(ctx), "ip", host)
	r := result{err: err}
	r.source, r.failed = queries.summary()
	if err == nil {
		for _, ip := range addrs {
			r.addrs = append(r.addrs, ip.Unmap())
		}
	}
	switch {
	case err != nil && !notFound(err):
	case len(r.failed) > 0:
		r.err = &net.DNSError{Err: fmt.Sprintf("the name servers failed to answer %v", r.failed[0]), Name: host, IsTemporary: true}
	case err == nil && len(addrs) == 0:
		r.err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return r
}

// answer is the addresses of a name, combined from its lookups.
type answer struct {
	addrs     []netip.Addr // never modified
	source    string       // see result
	confirmed [2]time.Time // by family
}

// unexpired drops the addresses that no lookup has confirmed for maxAge.
func (a answer) unexpired(now time.Time) answer {
	expired := func(ip netip.Addr) bool { return now.Sub(a.confirmed[familyOf(ip)]) > maxAge }
	if slices.ContainsFunc(a.addrs, expired) {
		a.addrs = slices.DeleteFunc(slices.Clone(a.addrs), expired)
	}
	return a
}

// updated applies a lookup. An address is dropped only if a name server has answered the query that it came from.
func (a answer) updated(r result, now time.Time) answer {
	failed := func(f family) bool { return slices.Contains(r.failed, question{a.source, f}) }
	switch {
	case notFound(r.err):
		return answer{} // The addresses may belong to somebody else by now.
	case len(r.addrs) == 0:
		return a
	case r.source != a.source && len(a.addrs) > 0 && (failed(ipv4) || failed(ipv6)):
		return a // The resolver has moved on to the next search domain, where the name means another host.
	}
	next := answer{addrs: slices.Clone(r.addrs), source: r.source, confirmed: [2]time.Time{now, now}}
	for _, ip := range a.addrs {
		if f := familyOf(ip); failed(f) && !slices.Contains(r.addrs, ip) {
			next.addrs, next.confirmed[f] = append(next.addrs, ip), a.confirmed[f]
		}
	}
	return next
}
