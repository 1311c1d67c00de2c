package events

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"innkeeper/transport/dispatch"
)

// tcpLike is a connection that notes how it ends.
type tcpLike struct {
	net.Conn
	reset          atomic.Bool
	closed, resets *atomic.Int64
}

func (c *tcpLike) SetLinger(seconds int) error {
	c.reset.Store(seconds == 0)
	return nil
}

func (c *tcpLike) Close() error {
	if c.closed.Add(1); c.reset.Load() {
		c.resets.Add(1)
	}
	return c.Conn.Close()
}

// A request that is given up with the leadership must not be delivered from the kernel's buffers later: its connection is reset. An
// idle one is closed.
func TestRequestsThatAreGivenUpAreReset(t *testing.T) {
	for _, c := range []struct {
		name  string
		grpc  bool
		hangs bool
	}{{"http", false, true}, {"http idle", false, false}, {"grpc", true, true}, {"grpc idle", true, false}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, l, r := newFakeLog(), bufconn.Listen(1<<16), rule()
				var requests, closed, resets atomic.Int64
				if c.grpc {
					r = grpcRule()
					server := newProxyServer(t)
					server.serve(t, l)
					server.set(func(ctx context.Context, _ []received) (proto.Message, error) {
						if requests.Add(1); c.hangs {
							<-ctx.Done()
						}
						return server.response("result {}"), ctx.Err()
					})
				} else {
					serveHTTP(t, l, func(w net.Conn, r *http.Request) bool {
						requests.Add(1)
						return c.hangs || accept(w, r)
					})
				}
				d := build(t, Config{Log: log, Rules: []dispatch.Rule{r}, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
					conn, err := l.DialContext(ctx)
					return &tcpLike{Conn: conn, closed: &closed, resets: &resets}, err
				}})
				d.Lead(true)
				log.occupy("chat:1")
				eventually(t, "received", func() bool { return requests.Load() > 0 })
				time.Sleep(time.Second)
				d.Lead(false)
				time.Sleep(10 * time.Second)
				if closed.Load() == 0 || (resets.Load() > 0) != c.hangs {
					t.Errorf("%d closings, %d of them resets", closed.Load(), resets.Load())
				}
			})
		})
	}
}
