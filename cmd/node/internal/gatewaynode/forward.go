package gatewaynode

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"time"

	"innkeeper/transport/billing/portal"
	"innkeeper/transport/errcode"
	"innkeeper/transport/web/handshake"
	"innkeeper/transport/web/httpclient"
)

// Core is how a gateway node reaches core nodes.
type Core interface {
	// Upstream is the ID of a core node that is in service, or "" if there is none.
	Upstream() string
	DialForward(ctx context.Context, node string) (net.Conn, error)
}

// NeedsLog reports whether a request on the client listener reads events, the occupied set or usage, which only core nodes have.
func NeedsLog(r *http.Request) bool {
	switch r.URL.Path {
	case "/events", "/occupied", "/members", "/stats":
		return !handshake.Asked(r)
	}
	return portal.Serves(r)
}

// Forward returns a handler that proxies the requests for which NeedsLog is true to a core node, and passes all others to next. The
// core node authenticates them. Idle connections to core nodes end with their links.
func Forward(core Core, next http.Handler, fail func(http.ResponseWriter, *http.Request, *errcode.Error), log *slog.Logger) http.Handler {
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", core.Upstream()
			r.Out.URL.RawQuery = r.In.URL.RawQuery // the core node judges malformed parameters
		},
		Transport: httpclient.NewTransport(httpclient.Options{
			Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
				node, _, _ := net.SplitHostPort(addr)
				return core.DialForward(ctx, node)
			},
			IdleConns: 16, IdleTimeout: time.Minute, NoCompression: true,
		}),
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			log.Debug("request not forwarded to a core node", "path", r.URL.Path, "err", err)
			fail(w, r, errcode.Errorf(errcode.Timeout, "this gateway node cannot reach a core node; retry, or use another node").WithStatus(http.StatusServiceUnavailable))
		},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if NeedsLog(r) {
			proxy.ServeHTTP(w, r)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// Forwarded is the core node's side of Forward.
func Forwarded(routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if NeedsLog(r) {
			routes.ServeHTTP(w, r)
		} else {
			http.NotFound(w, r)
		}
	})
}
