package grpc

import (
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"
)

// grpcConns has one connection for all lanes, and replaces it when it has gone silent: a load balancer or a firewall that forgot a
// connection tells neither end, and TCP takes a quarter of an hour to notice. There are no pings: many servers close the connection of a
// client that sends them more often than every five minutes.
type grpcConns struct {
	open func(unanswered *atomic.Int64) (*grpc.ClientConn, error)

	mu      sync.Mutex
	current *grpcConn
}

// grpcConn is closed when it was replaced and no call uses it.
type grpcConn struct {
	*grpc.ClientConn
	calls      int          // guarded by grpcConns.mu
	unanswered atomic.Int64 // calls, also those that were given up
}

func newGRPCConns(open func(*atomic.Int64) (*grpc.ClientConn, error)) (*grpcConns, error) {
	c := &grpcConns{open: open}
	return c, c.renew()
}

// renew replaces the connection. Nothing is dialed before the next call.
func (c *grpcConns) renew() (err error) {
	conn := &grpcConn{}
	if conn.ClientConn, err = c.open(&conn.unanswered); err == nil {
		c.current = conn
	}
	return err
}

// take returns the connection for one call.
func (c *grpcConns) take() *grpcConn {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current.calls++
	return c.current
}

// release ends a call. If the call found the connection unusable, the next one dials again.
func (c *grpcConns) release(conn *grpcConn, unusable bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn.calls--
	if unusable && conn == c.current {
		c.renew() // it succeeded before
	}
	if conn != c.current && conn.calls == 0 {
		conn.Close()
	}
}

// close is called when no call is under way.
func (c *grpcConns) close() { c.current.Close() }
