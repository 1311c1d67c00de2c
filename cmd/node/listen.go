package node

import (
	"errors"
	"net"

	"innkeeper/cmd/internal/neterr"
)

// listenRemedy is what can be done about an address that cannot be listened on, in parentheses; "" where the error says all.
func listenRemedy(err error) string {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		return " (cannot resolve " + dns.Name + "; use an address or host name of this machine)"
	}
	switch {
	case errors.Is(err, neterr.AddrInUse):
		return " (is another process using it? choose another port or stop that process)"
	case errors.Is(err, neterr.AddrNotAvailable):
		return " (this machine does not have that address; write one that it has, or 0.0.0.0 for all of them)"
	case errors.Is(err, neterr.AccessDenied):
		return " (this user may not use that port; choose a port from 1024 up, or grant CAP_NET_BIND_SERVICE)"
	}
	return ""
}
