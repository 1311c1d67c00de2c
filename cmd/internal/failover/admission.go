package failover

import (
	"container/list"
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// The budgets for buffered request bodies. A body that does not fit is streamed, and therefore not repeated.
	trustedBytes   = 64 << 20
	untrustedBytes = 4 << 20
	// unknownLengthBytes is what a body without a Content-Length reserves.
	unknownLengthBytes = 1 << 20
	// maxHeaderBytes is the same as on a node.
	maxHeaderBytes = 64 << 10
)

// Clients divides the users of a Proxy. Every local user can connect to it, so those that it does not recognize have small, separate
// budgets. Their requests are still forwarded, and the nodes authenticate them.
type Clients struct {
	// Trusted recognizes a request by its credentials.
	Trusted func(*http.Request) bool
	// MaxUntrusted bounds the connections that have not carried a trusted request. The oldest is closed when a new one exceeds it.
	MaxUntrusted int
}

// admission bounds the memory and the connections that clients can occupy.
type admission struct {
	Clients

	mu        sync.Mutex
	freeBytes map[bool]int64 // by trust
	untrusted map[net.Conn]*list.Element
	order     list.List // of *untrustedConn, oldest first
}

type untrustedConn struct {
	conn     net.Conn
	hijacked bool // the server no longer reports its state; it ends with its request
}

type (
	connKey  struct{}
	limitKey struct{}
)

func newAdmission(c Clients) *admission {
	return &admission{Clients: c, freeBytes: map[bool]int64{true: trustedBytes, false: untrustedBytes}, untrusted: map[net.Conn]*list.Element{}}
}

// bufferLimit returns how much of a request's body may be buffered.
func bufferLimit(ctx context.Context) int64 { return ctx.Value(limitKey{}).(int64) }

func (a *admission) server(next http.Handler) *http.Server {
	return &http.Server{
		ReadHeaderTimeout: time.Minute, MaxHeaderBytes: maxHeaderBytes, ConnState: a.track,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, conn)
		},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn, trusted := r.Context().Value(connKey{}).(net.Conn), a.Trusted(r)
			reserved := a.begin(conn, trusted, r.ContentLength)
			defer a.end(conn, trusted, reserved)
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), limitKey{}, reserved)))
		}),
	}
}

func (a *admission) track(conn net.Conn, state http.ConnState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch e := a.untrusted[conn]; {
	case state == http.StateNew:
		a.untrusted[conn] = a.order.PushBack(&untrustedConn{conn: conn})
		if len(a.untrusted) > a.MaxUntrusted {
			oldest := a.order.Front().Value.(*untrustedConn).conn
			a.forget(oldest)
			oldest.Close()
		}
	case state == http.StateHijacked && e != nil:
		e.Value.(*untrustedConn).hijacked = true
	case state == http.StateClosed:
		a.forget(conn)
	}
}

func (a *admission) forget(conn net.Conn) {
	if e := a.untrusted[conn]; e != nil {
		a.order.Remove(e)
		delete(a.untrusted, conn)
	}
}

// begin returns the bytes that it has reserved for a request's body: all or none.
func (a *admission) begin(conn net.Conn, trusted bool, length int64) (reserved int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if trusted {
		a.forget(conn)
	}
	if length < 0 {
		length = unknownLengthBytes
	}
	if length > a.freeBytes[trusted] {
		return 0
	}
	a.freeBytes[trusted] -= length
	return length
}

func (a *admission) end(conn net.Conn, trusted bool, reserved int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.freeBytes[trusted] += reserved
	if e := a.untrusted[conn]; e != nil && e.Value.(*untrustedConn).hijacked {
		a.forget(conn)
	}
}
