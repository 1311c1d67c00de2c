package forwarded

import (
	"bufio"
	"maps"
	"net"
	"net/http"
)

// Handler has next see the client's address in RemoteAddr, that of requests as well as that of connections that it hijacks.
func (t Trusted) Handler(next http.Handler) http.Handler {
	if len(t) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client := t.Client(r.RemoteAddr, r.Header)
		if client != r.RemoteAddr {
			r = r.WithContext(r.Context()) // a copy
			r.RemoteAddr = client
			w = &response{w, address(client)}
		}
		next.ServeHTTP(w, r)
	})
}

// Headers has next see the client's address in X-Forwarded-For as well, which is where events about clients show it, and none
// that a client claims. It belongs behind Handler, and not before what takes the header for the sign of a proxy.
func (t Trusted) Headers(next http.Handler) http.Handler {
	if len(t) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client := r.RemoteAddr
		if node, ok := parseNode(client); ok {
			client = node.Addr().String()
		}
		r = r.WithContext(rememberHeader(w, r))
		r.Header = maps.Clone(r.Header)
		r.Header.Set("X-Forwarded-For", client)
		r.Header.Del("Forwarded")
		next.ServeHTTP(w, r)
	})
}

// address is a client's, with its port where that is known.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

type response struct {
	http.ResponseWriter
	client address
}

// Unwrap is for http.ResponseController.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Hijack implements http.Hijacker.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	raw, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	return &conn{Conn: raw, below: raw, client: w.client}, buffered, nil
}
