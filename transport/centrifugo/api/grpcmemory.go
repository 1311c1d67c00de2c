package api

import (
	"context"
	"io"
	"net"
	"sync"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/peer"

	"innkeeper/transport/limits/inflight"
)

// gRPC buffers and decompresses a whole request before its handler learns the size. This file bounds the memory for both steps.

const (
	// framingBytes is an allowance for the headers and frames around one request.
	framingBytes = 1 << 10
	// smallRequest is how much of a request is decompressed without waiting for others.
	smallRequest = 128 << 10
)

// ChargedListener returns a listener for NewGRPCServer that charges requests to App.Inflight while they arrive. A connection is closed if the
// pool is too small for its requests, which gRPC clients report as the retryable status Unavailable.
func ChargedListener(l net.Listener) net.Listener { return chargedListener{l} }

type chargedListener struct{ net.Listener }

func (l chargedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &chargedConn{Conn: conn}, nil
}

// chargedConn charges what it reads while handlers are waiting for their requests. At other times, HTTP/2 flow control bounds the input.
type chargedConn struct {
	net.Conn

	mu        sync.Mutex
	receiving int               // handlers
	pending   int               // bytes that belong to incomplete requests
	account   *inflight.Account // for pending; nil unless receiving
}

// chargedAddr leads from a call to its connection, because gRPC passes only the addresses to a handler.
type chargedAddr struct {
	net.Addr
	conn *chargedConn
}

func (c *chargedConn) LocalAddr() net.Addr { return chargedAddr{c.Conn.LocalAddr(), c} }

func (c *chargedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.receiving > 0 {
		c.pending += n
		if refusal := c.account.Charge(n); refusal != nil {
			return 0, refusal
		}
	}
	return n, err
}

// chargeArrival charges the connection of a call until done is called with the size of the request.
func chargeArrival(ctx context.Context, pool *inflight.Pool) (done func(bytes int)) {
	var addr chargedAddr
	if caller, ok := peer.FromContext(ctx); ok {
		addr, _ = caller.LocalAddr.(chargedAddr)
	}
	c := addr.conn
	if c == nil {
		return func(int) {}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.receiving++; c.account == nil {
		c.account = &inflight.Account{Pool: pool}
	}
	return func(bytes int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.account.End()
		if c.receiving--; c.receiving == 0 {
			c.pending, c.account = 0, nil
			return
		}
		c.pending, c.account = max(c.pending-bytes-framingBytes, 0), &inflight.Account{Pool: pool}
		c.account.Charge(c.pending) // the next Read reports a refusal
	}
}

func init() {
	encoding.RegisterCompressor(serialGzip{encoding.GetCompressor(gzip.Name), new(sync.Mutex)})
}

// serialGzip decompresses one large message at a time, because a few kilobytes can expand to MaxRequestSize. Its input is in memory
// already, so a slow sender cannot delay others.
type serialGzip struct {
	encoding.Compressor
	turn *sync.Mutex
}

func (g serialGzip) Decompress(compressed io.Reader) (io.Reader, error) {
	r, err := g.Compressor.Decompress(compressed)
	if err != nil {
		return nil, err
	}
	return &serialReader{Reader: r, turn: g.turn}, nil
}

type serialReader struct {
	io.Reader
	turn   *sync.Mutex
	read   int
	locked bool
}

func (r *serialReader) Read(p []byte) (int, error) {
	if r.read > smallRequest && !r.locked {
		r.turn.Lock()
		r.locked = true
	}
	n, err := r.Reader.Read(p)
	r.read += n
	return n, err
}

// Close is called by gRPC when it has read the message or has given up.
func (r *serialReader) Close() error {
	if r.locked {
		r.locked = false
		r.turn.Unlock()
	}
	if closer, ok := r.Reader.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}
