package forwarded

import (
	"fmt"
	"net/netip"
	"strings"
)

// Trusted lists the addresses of proxies that tell the truth about their clients.
type Trusted []netip.Prefix

// ParseTrusted reads a list of IP addresses and ranges such as 10.0.0.0/8.
func ParseTrusted(list []string) (Trusted, error) {
	var t Trusted
	for _, text := range list {
		p, err := parsePrefix(text)
		if err != nil {
			return nil, err
		}
		t = append(t, p)
	}
	return t, nil
}

func parsePrefix(text string) (netip.Prefix, error) {
	if addr, err := netip.ParseAddr(text); err == nil && addr.Zone() == "" {
		addr = addr.Unmap()
		return netip.PrefixFrom(addr, addr.BitLen()), nil
	}
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil || p.Addr().Is4In6():
		return p, fmt.Errorf("%q is neither an IP address nor a range; write one such as 10.0.0.7, 10.0.0.0/8 or fd00::/8", text)
	case p != p.Masked():
		return p, fmt.Errorf("%q has host bits set; write %s, or the address without /%s", text, p.Masked(), text[strings.IndexByte(text, '/')+1:])
	}
	return p, nil
}

// Include says whether an address, with or without a port, is one of them.
func (t Trusted) Include(remote string) bool {
	if len(t) == 0 {
		return false
	}
	node, ok := parseNode(remote)
	return ok && t.has(node.Addr())
}

func (t Trusted) has(addr netip.Addr) bool {
	for _, p := range t {
		if p.Contains(addr) {
			return true
		}
	}
	return false
}
