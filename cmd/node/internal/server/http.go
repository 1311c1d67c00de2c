package server

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/http"
	"time"

	"innkeeper/transport/gateway"
	"innkeeper/transport/web/keepalive"
)

const (
	// maxHeaderBytes limits the request line and headers, to which net/http adds 4 KiB. A longer request gets status 431. The longest that
	// clients need name 100 channels or carry a token.
	maxHeaderBytes = 64 << 10
	// bodyTimeout is how long a request body may take to arrive. The largest, a batch, needs 300 kbit/s for that.
	bodyTimeout = time.Minute
)

// serveHTTP serves a listener until ctx ends, and then closes its connections. publishes selects the requests for package keepalive.
func serveHTTP(ctx context.Context, l net.Listener, h http.Handler, publishes func(*http.Request) bool, logger *slog.Logger) {
	s := &http.Server{
		Handler:           withBodyDeadline(h),
		ReadHeaderTimeout: 10 * time.Second,
		MaxHeaderBytes:    maxHeaderBytes,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          log.New(debugWriter{logger}, "", 0),
		ConnContext:       gateway.WithSocket,
	}
	keepalive.Serve(ctx, s, l, keepalive.Config{Accepts: publishes, Handler: h, BodyTimeout: bodyTimeout}, func(err error) {
		// The cluster closes the listener for requests from gateway nodes when it stops, which is before the server is closed.
		if !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			logger.Error("HTTP server ended", "listen", l.Addr().String(), "err", err)
		}
	})
}

func noRequest(*http.Request) bool { return false }

// debugWriter logs the errors of net/http, which are mostly mistakes of clients, at debug level.
type debugWriter struct{ log *slog.Logger }

func (w debugWriter) Write(p []byte) (int, error) {
	w.log.Debug("http", "msg", string(p))
	return len(p), nil
}

// withBodyDeadline sets a deadline for reading the request body. net/http clears it at the end of the body, so responses may take any
// time. It also applies while net/http discards a body that the handler did not read.
func withBodyDeadline(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Body != http.NoBody {
			http.NewResponseController(w).SetReadDeadline(time.Now().Add(bodyTimeout)) // no error: these are sockets
		}
		h.ServeHTTP(w, r)
	})
}
