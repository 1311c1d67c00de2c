package egress

import (
	"fmt"
	"net"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Allowlist is a set of destinations. The zero value allows none.
type Allowlist struct {
	all     bool
	hosts   []allowedHosts
	sockets []string
}

type allowedHosts struct {
	Hosts
	port string // "" for any
}

// Add adds what Hosts.Add accepts, optionally with a port, or the absolute path of a Unix socket, or "*" for everything.
func (l *Allowlist) Add(text string) error {
	text = strings.TrimSpace(text)
	switch {
	case text == "*":
		l.all = true
		return nil
	case path.IsAbs(text):
		l.sockets = append(l.sockets, path.Clean(text))
		return nil
	}
	var entry allowedHosts
	host := text
	if name, port, err := net.SplitHostPort(text); err == nil {
		if number, err := strconv.ParseUint(port, 10, 16); err == nil {
			host, entry.port = name, strconv.FormatUint(number, 10)
		}
	}
	if entry.Add(host) != nil {
		return fmt.Errorf("%q is not a destination; write example.com, example.com:443, 10.0.0.7, 10.0.0.0/8 or the path of a Unix socket", text)
	}
	l.hosts = append(l.hosts, entry)
	return nil
}

// allows reports whether the list has a destination by its name, or has ranges that inRanges accepts.
func (l *Allowlist) allows(to destination, inRanges func(*Hosts) bool) bool {
	if to.socket {
		return l.all || slices.Contains(l.sockets, path.Clean(to.host))
	}
	return l.all || slices.ContainsFunc(l.hosts, func(h allowedHosts) bool {
		return (h.port == "" || h.port == to.port) && (h.hasName(to.host) || inRanges(&h.Hosts))
	})
}

// checkListed checks the address of a destination against the allowlists. With the zero address, only the name counts.
func (p *Policy) checkListed(to destination, ip netip.Addr) error {
	return p.checkLists(to, func(h *Hosts) bool { return h.hasAddress(ip) })
}

// checkBeforeLookup refuses a name if no address could be allowed, so that not even a name server is contacted.
func (p *Policy) checkBeforeLookup(to destination) error {
	return p.checkLists(to, func(h *Hosts) bool { return len(h.ranges) > 0 })
}

func (p *Policy) checkLists(to destination, inRanges func(*Hosts) bool) error {
	switch {
	case to.isProxy: // the destination of the tunnel has been checked
		return nil
	case to.fromCopy && !p.AllowInCopy.allows(to, inRanges):
		return fmt.Errorf("this cluster is a copy, and does not connect to %s; if that is not a production system, add it to outbound.allow_in_copy", to)
	case p.Only != nil && !p.Only.allows(to, inRanges):
		return fmt.Errorf("%s is not in outbound.only; add it there to allow it", to)
	}
	return nil
}
