// Package forwarded finds the addresses of clients that connect through proxies.
//
// A proxy names its client in the header X-Forwarded-For or Forwarded (RFC 7239), or before the first request with the PROXY
// protocol. All three can be forged, so they count only from proxies in a [Trusted] list; with an empty list nothing is
// read or wrapped.
//
// # Reading order
//
// trusted.go, then client.go, which decides and does no I/O; [Trusted.Handler] applies it to requests and to the
// connections that are upgraded, [Trusted.Headers] to what events show, [Trusted.Listener] reads the PROXY protocol.
// [Trusted.Proxy] identifies the proxy of a request, whether or not it is trusted. [Trusted.FromHeader] reads the address from
// another header, and [Trusted.Ignored] notices proxies that are missing from the list.
//
// # Goroutines, failure
//
// None of its own: a PROXY header is read by the goroutine that serves the connection, within [headerTimeout]. A malformed
// one ends its connection. An address that cannot be determined is that of the last known proxy.
package forwarded
