package gateway

import (
	"crypto/tls"
	"net"
	"testing"
)

// layer is a connection that hides what is below it from all but those who ask.
type layer struct{ net.Conn }

func (l layer) NetConn() net.Conn { return l.Conn }

// TestSocketBelowLayers: a client that vanishes is noticed over TLS as well, and behind a proxy.
func TestSocketBelowLayers(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	socket, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	for name, c := range map[string]net.Conn{"TCP": socket, "a layer": layer{socket}, "TLS on layers": tls.Server(layer{layer{socket}}, &tls.Config{})} {
		if Acknowledged(WithSocket(t.Context(), c)) == nil {
			t.Errorf("%s: the socket is not found", name)
		}
	}
}
