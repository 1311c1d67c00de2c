package forwarded

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Client returns the address of the client that sent a request: remote, which is the peer's as in http.Request.RemoteAddr,
// unless that is a trusted proxy which names its client. The port is left out where the proxy does not tell it.
//
// Proxies set one of the two headers and pass the other one on as the client sent it. Where both are there and disagree,
// nothing tells which one is the proxy's, so neither is used.
func (t Trusted) Client(remote string, h http.Header) string {
	peer, ok := parseNode(remote)
	if !ok || !t.has(peer.Addr()) {
		return remote
	}
	plain, standard := plainHops(h.Values("X-Forwarded-For")), standardHops(h.Values("Forwarded"))
	client := t.origin(plain)
	if len(standard) > 0 {
		other := t.origin(standard)
		if len(plain) > 0 && client.Addr() != other.Addr() {
			return remote
		}
		client = other
	}
	switch {
	case !client.IsValid():
		return remote
	case client.Port() == 0:
		return client.Addr().String()
	}
	return client.String()
}

// origin follows hops, the client's first, back from this server: each was added by the one after it, so the first that is
// no trusted proxy is the client, and what it claims to come from is disregarded. The zero value: no address is known.
func (t Trusted) origin(hops []string) (last netip.AddrPort) {
	for _, hop := range slices.Backward(hops) {
		node, ok := parseNode(hop)
		if !ok {
			break
		}
		last = node
		if !t.has(node.Addr()) {
			break
		}
	}
	return last
}

// plainHops are the elements of X-Forwarded-For.
func plainHops(lines []string) []string {
	if len(lines) == 0 {
		return nil
	}
	return strings.Split(strings.Join(lines, ","), ",")
}

// standardHops are what the elements of Forwarded say after "for=", "" for those that do not say it or are malformed.
func standardHops(lines []string) (hops []string) {
	for _, line := range lines {
		elements, ok := splitQuoted(line, ',')
		if !ok {
			// A client could hide in an open quote what the proxy has added behind it.
			hops = append(hops, "")
			continue
		}
		for _, element := range elements {
			hops = append(hops, forOf(element))
		}
	}
	return hops
}

func forOf(element string) string {
	pairs, _ := splitQuoted(element, ';')
	for _, pair := range pairs {
		if key, value, ok := strings.Cut(pair, "="); ok && strings.EqualFold(strings.TrimSpace(key), "for") {
			return strings.Trim(strings.TrimSpace(value), `"`) // addresses need no escapes
		}
	}
	return ""
}

// splitQuoted splits at separators outside of quoted strings. False: a quoted string does not end.
func splitQuoted(s string, separator byte) (parts []string, ok bool) {
	begin, quoted := 0, false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '"':
			quoted = !quoted
		case c == '\\' && quoted:
			i++
		case c == separator && !quoted:
			parts = append(parts, s[begin:i])
			begin = i + 1
		}
	}
	return append(parts, s[begin:]), !quoted
}

// parseNode reads an address with or without a port, which is 0 then. Zones are dropped: they are free text, and mean
// something on the proxy only.
func parseNode(s string) (netip.AddrPort, bool) {
	s = strings.TrimSpace(s)
	node, err := netip.ParseAddrPort(s)
	if err != nil {
		addr, bad := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"))
		if bad != nil {
			return netip.AddrPort{}, false
		}
		node = netip.AddrPortFrom(addr, 0)
	}
	return netip.AddrPortFrom(node.Addr().Unmap().WithZone(""), node.Port()), true
}
