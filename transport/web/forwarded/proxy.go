package forwarded

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
)

// forwardingHeaders are the headers that show that a request has passed a proxy.
var forwardingHeaders = []string{"X-Forwarded-For", "Forwarded", "X-Real-Ip", "X-Forwarded-Proto", "X-Forwarded-Host"}

func hasForwardingHeader(h http.Header) bool {
	return slices.ContainsFunc(forwardingHeaders, func(key string) bool { return len(h[key]) > 0 })
}

// hadHeaderKey marks the context of a request whose forwarding header Headers has replaced.
type hadHeaderKey struct{}

// rememberHeader returns the context for a request whose headers are about to be replaced. A trusted proxy is recognized by its
// address, so its requests need no mark.
func rememberHeader(w http.ResponseWriter, r *http.Request) context.Context {
	_, namedByTrustedProxy := w.(*response)
	if namedByTrustedProxy || !hasForwardingHeader(r.Header) {
		return r.Context()
	}
	return context.WithValue(r.Context(), hadHeaderKey{}, true)
}

// Proxy returns the address of the proxy that a request came through, or false if the client has connected directly. socket is the
// request's connection, or nil if that is unknown. If t is not empty, the request must have passed Headers.
//
// Any peer can claim to be a proxy by sending a forwarding header. The address is always that of the TCP peer, however, so it cannot
// claim to be another proxy.
func (t Trusted) Proxy(r *http.Request, socket net.Conn) (netip.Addr, bool) {
	claimed := r.Context().Value(hadHeaderKey{}) != nil
	if len(t) == 0 {
		claimed = hasForwardingHeader(r.Header)
		if !claimed {
			return netip.Addr{}, false
		}
	}
	remote := r.RemoteAddr
	if socket != nil {
		remote = lowestLayer(socket).RemoteAddr().String()
	}
	peer, _ := parseNode(remote)
	return peer.Addr(), claimed || t.has(peer.Addr())
}

// lowestLayer returns the connection below TLS and the PROXY protocol.
func lowestLayer(c net.Conn) net.Conn {
	for {
		layer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return c
		}
		c = layer.NetConn()
	}
}
