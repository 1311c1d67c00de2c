// Package httpclient holds what the node's outbound HTTP clients share.
package httpclient

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// DialFunc is the dial function of package http.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// TCP adapts the dial function of a node's network.
func TCP(dial func(ctx context.Context, addr string) (net.Conn, error)) DialFunc {
	return func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) }
}

// Options are the settings in which the clients differ. Zero values have the meaning that they have in http.Transport.
type Options struct {
	Dial             DialFunc
	DialTLS          DialFunc
	TLS              *tls.Config
	HandshakeTimeout time.Duration
	IdleConns        int // per host; negative closes each connection after its request
	IdleTimeout      time.Duration
	HTTP2            bool
	MaxHeaderBytes   int64
	NoCompression    bool
}

// NewTransport returns a transport that ignores the proxy settings of the environment, because the configuration alone decides where a
// node connects.
func NewTransport(o Options) *http.Transport {
	return &http.Transport{
		DialContext: o.Dial, DialTLSContext: o.DialTLS, TLSClientConfig: o.TLS.Clone(), TLSHandshakeTimeout: o.HandshakeTimeout,
		MaxIdleConnsPerHost: max(o.IdleConns, 0), DisableKeepAlives: o.IdleConns < 0, IdleConnTimeout: o.IdleTimeout,
		ForceAttemptHTTP2: o.HTTP2, MaxResponseHeaderBytes: o.MaxHeaderBytes, DisableCompression: o.NoCompression,
	}
}

// NoRedirects is an http.Client.CheckRedirect that returns a redirect to the caller. Following one would turn a POST into a GET.
func NoRedirects(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
