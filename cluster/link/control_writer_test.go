package link

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"innkeeper/cluster/rawsocket"
)

// watchedConn counts the write deadlines, one of which precedes each use of the socket.
type watchedConn struct {
	net.Conn
	deadlines atomic.Int32
}

func (c *watchedConn) NetConn() net.Conn { return c.Conn }

func (c *watchedConn) SetWriteDeadline(t time.Time) error {
	c.deadlines.Add(1)
	return c.Conn.SetWriteDeadline(t)
}

// A wake-up can outlast the backlog for which it was raised. If the writer then flushed the socket, it could block on bytes that a sender
// has just left there, and the next sender would wait for it.
func TestControlWriterLeavesTheSocketToSendersWithoutABacklog(t *testing.T) {
	if !rawsocket.Supported {
		t.Skip("only the writer goroutine writes on this platform")
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	tcp, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer tcp.Close()
	conn := &watchedConn{Conn: rawsocket.New(tcp)}
	c := newControlConn(conn, &Manager{})

	ctx, cancel := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() { c.write(ctx) })
	for range 2 { // the second one fits into the channel when the writer has received the first
		c.wake <- struct{}{}
	}
	cancel()
	writer.Wait()
	if conn.deadlines.Load() > 0 {
		t.Error("the writer used the socket without a backlog")
	}
}
