package forwarded

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// peerConn is a socket of which only the peer is known.
type peerConn struct {
	net.Conn
	peer string
}

func (c peerConn) RemoteAddr() net.Addr { return address(c.peer) }

func TestProxyIsIdentifiedByItsOwnAddress(t *testing.T) {
	const client = "203.0.113.5:999"
	list := trust(t, "10.0.0.0/8")
	for name, c := range map[string]struct {
		trusted       Trusted
		peer, header  string
		proxyProtocol bool
		want          string
	}{
		"direct":                     {peer: client},
		"direct, with a list":        {trusted: list, peer: client},
		"header":                     {peer: "10.0.0.7:1", header: "X-Forwarded-For", want: "10.0.0.7"},
		"another header":             {peer: "10.0.0.7:1", header: "X-Real-IP", want: "10.0.0.7"},
		"trusted, with a header":     {trusted: list, peer: "10.0.0.7:1", header: "X-Forwarded-For", want: "10.0.0.7"},
		"trusted, without a header":  {trusted: list, peer: "10.0.0.7:1", want: "10.0.0.7"},
		"PROXY protocol":             {trusted: list, peer: "10.0.0.7:1", proxyProtocol: true, want: "10.0.0.7"},
		"forged header":              {peer: client, header: "X-Forwarded-For", want: "203.0.113.5"},
		"forged header, with a list": {trusted: list, peer: client, header: "X-Forwarded-For", want: "203.0.113.5"},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.RemoteAddr = c.peer
		if c.header != "" {
			r.Header.Set(c.header, "10.0.0.9")
		}
		var socket net.Conn = peerConn{peer: c.peer}
		if c.proxyProtocol {
			r.RemoteAddr, socket = client, &conn{Conn: peerConn{peer: client}, below: socket}
		}
		var got string
		identify := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if addr, proxied := c.trusted.Proxy(r, socket); proxied {
				got = addr.String()
			}
		})
		c.trusted.Handler(c.trusted.Headers(identify)).ServeHTTP(httptest.NewRecorder(), r)
		if got != c.want {
			t.Errorf("%s: the proxy is %q, want %q", name, got, c.want)
		}
	}
}
