package gatewaytest

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
)

// divertible accepts connections that TLS can be diverted from.
type divertible struct{ net.Listener }

func (l divertible) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &diverted{Conn: c}, err
}

type diverted struct {
	net.Conn
	rw io.ReadWriter
}

func (d *diverted) NetConn() net.Conn       { return d.Conn }
func (d *diverted) Divert(rw io.ReadWriter) { d.rw = rw }

func (d *diverted) Read(p []byte) (int, error) {
	if d.rw != nil {
		return d.rw.Read(p)
	}
	return d.Conn.Read(p)
}

func (d *diverted) Write(p []byte) (int, error) {
	if d.rw != nil {
		return d.rw.Write(p)
	}
	return d.Conn.Write(p)
}

// overTLS has w.dial connect over TLS from now on. The function that it returns ends that.
func (w *world) overTLS() (end func()) {
	w.t.Helper()
	s := httptest.NewUnstartedServer(w.handler())
	s.Listener = divertible{s.Listener}
	s.StartTLS()
	w.addr = s.Listener.Addr().String()
	w.dial = (&tls.Dialer{Config: s.Client().Transport.(*http.Transport).TLSClientConfig}).DialContext
	return s.Close
}
