// Package netaddr interprets "host:port" addresses without resolving names.
package netaddr

import "net"

// Reachable replaces a wildcard host in addr with the host of known. It returns "" if an address that it needs is malformed.
func Reachable(addr, known string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return ""
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if host, _, err = net.SplitHostPort(known); err != nil {
			return ""
		}
	}
	return net.JoinHostPort(host, port)
}

// Loopback reports whether only this machine can reach addr.
func Loopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (host == "localhost" || ip != nil && ip.IsLoopback())
}
