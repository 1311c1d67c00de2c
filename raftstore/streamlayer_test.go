package raftstore

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/raftnet"
)

// testTransport is a node's way to the others without the node.
func testTransport(c *testCluster, l net.Listener, node string) *raft.NetworkTransport {
	dial := c.net.dialer(node)
	line := raftnet.NewStream(raftnet.Config{
		NodeID: node, Listener: l, AddrOf: func(to string) string { return to + ":1" },
		Dial:  func(ctx context.Context, _, addr string) (net.Conn, error) { return dial(ctx, addr) },
		Level: int(LevelNewest), InForce: func() int { return int(LevelOldest) }, Linked: func(string) int { return 0 },
	})
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: line, ServerAddressProvider: raftnet.ByNodeID{}, MaxPool: 1, Timeout: time.Second, Logger: raftnet.NewLogger(c.stores["n0"].log),
	})
}

// TestMovedNodesElect: all nodes were stopped and came back at other addresses, or exchanged theirs. Where the others are is
// known, but not from the log.
func TestMovedNodesElect(t *testing.T) {
	for name, moved := range map[string]func(i int) string{
		"exchanged":    func(i int) string { return fmt.Sprintf("n%d:1", (i+1)%3) },
		"elsewhere":    func(i int) string { return fmt.Sprintf("m%d:1", i) },
		"one stays":    func(i int) string { return []string{"n0:1", "n2:1", "m2:1"}[i] },
		"nobody moved": func(i int) string { return fmt.Sprintf("n%d:1", i) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 3, nil)
				defer func() { c.close() }()
				c.leader()
				now := map[string]string{}
				for i := range 3 {
					id := fmt.Sprintf("n%d", i)
					c.kill(id)
					now[id] = moved(i)
				}
				c.moved = now
				c.config = func(config *Config) {
					dial := config.Dial
					config.DialNode = func(ctx context.Context, node, _ string) (net.Conn, error) { return dial(ctx, now[node]) }
				}
				for id := range now {
					c.open(id)
				}
				began := time.Now()
				c.leader()
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("a leader after %v", took)
				}
			})
		})
	}
}

// TestVotesAreForNodes: a vote counts for the node that asked for it, not for the next one at its address.
func TestVotesAreForNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer func() { c.close() }()
		c.leader()
		c.kill("n1")
		c.kill("n2")
		time.Sleep(5 * time.Second) // nobody leads any more
		ask := func(node, at string) bool {
			t.Helper()
			l := c.net.listen(at)
			defer l.Close()
			transport := testTransport(c, l, node)
			defer transport.Close()
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(node), Addr: transport.EncodePeer(raft.ServerID(node), raft.ServerAddress(at))}
			var answer raft.RequestVoteResponse
			err := transport.RequestVote("n0", "n0:1", &raft.RequestVoteRequest{RPCHeader: header, Term: 100, LastLogIndex: 1000, LastLogTerm: 99}, &answer)
			if err != nil {
				t.Fatal(err)
			}
			return answer.Granted
		}
		if !ask("n1", "n1:1") || !ask("n1", "n1:1") {
			t.Error("no vote for the first candidate")
		}
		if ask("n2", "n1:1") {
			t.Error("a second vote in one term, for another node at the address of the first")
		}
	})
}

// TestNewNodeAtAnOldAddressHasNoVote: of three nodes, the one that has all is gone, one has lost its disk and is another
// node at the same address, and one was away while things were committed. It must not lead: nobody but the two that are
// gone knows what was committed.
func TestNewNodeAtAnOldAddressHasNoVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer func() { c.close() }()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		var others []string
		for id := range c.stores {
			if id != leader {
				others = append(others, id)
			}
		}
		away, wiped := others[0], others[1]
		c.kill(away)
		var p proposals
		p.propose(s, event.Occupied, "chan")
		p.wait(t)
		c.kill(leader)
		c.kill(wiped)
		c.disks[wiped] = NewMemDisk()
		c.disks[wiped].SetNodeID("another")
		c.open(away)
		newcomer, err := Open(Config{
			NodeID: "another", Disk: c.disks[wiped], Listener: c.net.listen(wiped + ":1"), Dial: c.net.dialer(wiped),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer newcomer.Close()
		time.Sleep(time.Minute)
		if c.stores[away].IsLeader() || c.stores[away].View().LastSeq != 0 {
			t.Error("a node leads that lacks what was committed")
		}
		c.open(leader)
		_, s = c.leader()
		if err := s.ReadIndex(context.Background()); err != nil || s.View().LastSeq != 1 {
			t.Errorf("with those that have it: last seq %d, %v", s.View().LastSeq, err)
		}
	})
}

// TestLeaderLostWhileItSendsASnapshot: no connection breaks, as when a machine loses its power. The receiver must soon vote again.
func TestLeaderLostWhileItSendsASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer func() { c.close() }()
		c.leader()
		c.kill("n1")

		// The test leads, and stops in the middle.
		listener := c.net.listen("elsewhere:1") // the others do not reach it
		defer listener.Close()
		lost := testTransport(c, listener, "n1")
		defer lost.Close()
		n0 := c.stores["n0"]
		req := &raft.InstallSnapshotRequest{
			RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("n1"), Addr: []byte("n1:1")},
			SnapshotVersion: 1, Term: 100, LastLogIndex: 1000, LastLogTerm: 100, Size: 1 << 20,
			Configuration: raft.EncodeConfiguration(n0.raft.GetConfiguration().Configuration()), ConfigurationIndex: 1,
		}
		data, rest := io.Pipe()
		defer rest.Close()
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			var resp raft.InstallSnapshotResponse
			lost.InstallSnapshot("n0", "n0:1", req, &resp, data)
		}()
		if _, err := rest.Write(make([]byte, 64<<10)); err != nil {
			t.Fatal(err)
		}
		for n0.Term() < req.Term {
			time.Sleep(time.Millisecond)
		}
		began := time.Now()
		c.leader()
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("a leader after %v", took)
		}
		rest.Close()
		<-sent
	})
}
