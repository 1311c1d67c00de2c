package raftnet

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/cluster/protocol"
)

func TestRaisingTheLevelKeepsConnectionsToCurrentNodes(t *testing.T) {
	levels := map[string]int{"current": protocol.LevelNewest, "older": protocol.LevelOldest, "unlinked": 0}
	s := NewStream(Config{
		Level: protocol.LevelNewest, Linked: func(node string) int { return levels[node] },
		InForce: func() int { return protocol.LevelOldest },
		Dial: func(context.Context, string, string) (net.Conn, error) {
			conn, peer := net.Pipe()
			t.Cleanup(func() { peer.Close() })
			return conn, nil
		},
		AddrOf: func(node string) string { return node + ":1" },
	})
	defer s.cancel()
	for node, level := range levels {
		conn, err := s.Dial(raft.ServerAddress(node), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		s.CloseOlder(protocol.LevelNewest)
		if open := conn.SetDeadline(time.Time{}) == nil; open != (level == protocol.LevelNewest) {
			t.Errorf("connection to the %s node: open is %v", node, open)
		}
		conn.Close()
	}
}

// TestRequestMayComeSlowly: a deadline is for a pause within a request. Between requests a connection may rest.
func TestRequestMayComeSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 3 * time.Second
		here, there := net.Pipe()
		defer there.Close()
		var writes sync.WaitGroup
		defer writes.Wait()
		c := &streamConn{Conn: here, stream: &Stream{}, timeout: timeout}
		read := func(pause time.Duration) error {
			writes.Go(func() {
				time.Sleep(pause)
				there.Write([]byte{1})
			})
			_, err := c.Read(make([]byte, 1))
			return err
		}
		for range 2 {
			for _, pause := range []time.Duration{time.Hour, timeout - 1, timeout - 1} {
				if err := read(pause); err != nil {
					t.Fatalf("after a pause of %v: %v", pause, err)
				}
			}
			go there.Read(make([]byte, 1))
			if _, err := c.Write([]byte{2}); err != nil {
				t.Fatal(err)
			}
		}
		if err := read(time.Hour); err != nil {
			t.Fatal(err)
		}
		if err := read(timeout + 1); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("after a pause within a request: %v, want a timeout", err)
		}
		if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("then: %v, want a closed connection", err)
		}
	})
}
