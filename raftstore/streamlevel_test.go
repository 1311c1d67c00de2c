package raftstore

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestRaisingTheLevelKeepsConnectionsToCurrentNodes(t *testing.T) {
	levels := map[string]Level{"current": Level4, "older": Level3, "unlinked": 0}
	s := newStream(&Config{
		Level: Level4, Linked: func(node string) Level { return levels[node] },
		DialNode: func(context.Context, string, string) (net.Conn, error) {
			conn, peer := net.Pipe()
			t.Cleanup(func() { peer.Close() })
			return conn, nil
		},
	}, func(node string) string { return node + ":1" })
	defer s.cancel()
	for node, level := range levels {
		conn, err := s.Dial(raft.ServerAddress(node), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		s.closeOlder(Level4)
		if open := conn.SetDeadline(time.Time{}) == nil; open != (level == Level4) {
			t.Errorf("connection to the %s node: open is %v", node, open)
		}
		conn.Close()
	}
}
