//go:build integration

package backends

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// databaseLink is a TCP proxy in front of PostgreSQL that can be slowed down, or moved to another server.
type databaseLink struct {
	dsn       string
	server    atomic.Pointer[Postgres]
	bandwidth atomic.Int64 // bytes per second that each connection receives; 0 is unlimited
	limit     atomic.Int64 // of received; then the link stops reading, like a frozen node; 0 is unlimited
	received  atomic.Int64 // bytes from the server
}

func newDatabaseLink(t *testing.T, server *Postgres) *databaseLink {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := &databaseLink{dsn: strings.Replace(server.DSN(), server.addr(0), listener.Addr().String(), 1)}
	l.server.Store(server)
	var running sync.WaitGroup
	t.Cleanup(func() { listener.Close(); running.Wait() })
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { l.forward(t, near) })
		}
	})
	return l
}

func (l *databaseLink) forward(t *testing.T, near net.Conn) {
	defer near.Close()
	far, err := net.Dial("tcp", l.server.Load().addr(0))
	if err != nil {
		return
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer near.Close()
	sending.Go(func() {
		defer far.Close()
		io.Copy(far, near)
	})
	for buffer := make([]byte, 16<<10); t.Context().Err() == nil; {
		if limit := l.limit.Load(); limit > 0 && l.received.Load() >= limit {
			time.Sleep(10 * time.Millisecond)
			continue
		}
		n, err := far.Read(buffer)
		l.received.Add(int64(n))
		if bandwidth := l.bandwidth.Load(); bandwidth > 0 {
			time.Sleep(time.Duration(int64(n) * int64(time.Second) / bandwidth))
		}
		if _, writeErr := near.Write(buffer[:n]); err != nil || writeErr != nil {
			return
		}
	}
}
