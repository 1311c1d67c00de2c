package peraddress

import "net/netip"

// Client is what counts as one client address. The zero Client is an address that is not known, which has no limits.
type Client struct{ prefix netip.Prefix }

// ClientOf takes an address with or without a port, as in http.Request.RemoteAddr.
func ClientOf(remote string) Client {
	node, err := netip.ParseAddrPort(remote)
	addr := node.Addr()
	if err != nil {
		if addr, err = netip.ParseAddr(remote); err != nil {
			return Client{}
		}
	}
	addr = addr.Unmap().WithZone("")
	bits := addr.BitLen()
	if addr.Is6() {
		bits = 64
	}
	prefix, _ := addr.Prefix(bits) // fails for bad lengths only
	return Client{prefix}
}

// Known says whether the address is known.
func (c Client) Known() bool { return c.prefix.IsValid() }

func (c Client) String() string {
	if c.prefix.IsSingleIP() {
		return c.prefix.Addr().String()
	}
	return c.prefix.String()
}
