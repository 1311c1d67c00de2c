package raftstore

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// wantWritesWithin retries a write through a node until it succeeds.
func wantWritesWithin(t *testing.T, s *Store, limit time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for {
		_, err := s.Tables().Put(ctx, Put{Table: "probe", Key: "key", Value: make([]byte, 4000)})
		if err == nil {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("the cluster accepts no write for %v: %v", limit, err)
		}
	}
}

// smallPackets fails large writes while it is enabled, like a path with a wrong MTU. Heartbeats still pass.
type smallPackets struct {
	net.Conn
	enabled func() bool
}

func (c smallPackets) Write(b []byte) (int, error) {
	if len(b) > 1500 && c.enabled() {
		return 0, errors.New("message too long")
	}
	return c.Conn.Write(b)
}

// newClusterWithSmallPackets applies smallPackets to the node whose ID is stored in broken.
func newClusterWithSmallPackets(t *testing.T) (c *testCluster, broken *atomic.Value) {
	broken = new(atomic.Value)
	c = newTestCluster(t, 3, func(c *Config) {
		dial, id := c.Dial, c.Disk.NodeID()
		c.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := dial(ctx, addr)
			return smallPackets{conn, func() bool { return broken.Load() == id }}, err
		}
	})
	return c, broken
}

func TestStalledLeaderStaysUntilItCanBeReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, broken := newClusterWithSmallPackets(t)
		defer c.close()
		leader, s := c.leader()
		term, down := s.Term(), string(s.node.OtherVoters()[0].ID)
		c.kill(down)
		broken.Store(leader)
		go s.Tables().Put(context.Background(), Put{Table: "probe", Key: "key", Value: make([]byte, 4000)})
		time.Sleep(time.Minute)
		if !s.node.LeadsIn(term) {
			t.Error("the leader resigned although only it can be elected")
		}
		c.open(down)
		wantWritesWithin(t, s, 15*time.Second)
	})
}

func TestLeaderThatCannotReplicateIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, broken := newClusterWithSmallPackets(t)
		defer c.close()
		leader, s := c.leader()
		broken.Store(leader)
		wantWritesWithin(t, s, 15*time.Second)

		broken.Store("")
		time.Sleep(5 * time.Second)
		_, next := c.leader()
		must(t, next.Membership().TransferTo(context.Background(), leader))
		if id, _ := c.leader(); id != leader {
			t.Errorf("%s leads, although %s has recovered", id, leader)
		}
		c.checkNoneStopped()
	})
}

// The library refuses all commands until its own transfer times out, which a long election timeout postpones.
func TestLeaderThatRefusesCommandsIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		s := c.stores[leader]
		timeouts := s.raft.ReloadableConfig()
		timeouts.ElectionTimeout = time.Minute
		must(t, s.raft.ReloadConfig(timeouts))
		must(t, s.Membership().AddNonvoter(context.Background(), "absent", "absent:1"))
		must(t, commitNothing(s))
		s.raft.LeadershipTransferToServer("absent", "absent:1")
		synctest.Wait()
		if err := commitNothing(s); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			t.Fatalf("got %v, want a refusal", err)
		}
		time.Sleep(10 * time.Second) // one failed write is enough
		wantWritesWithin(t, c.stores[followers[0]], time.Second)
	})
}

func TestLeaderWithABlockedMainLoopIsReplacedAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		s, release := c.stores[leader], make(chan struct{})
		s.raft.RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
			if _, ok := o.Data.(raft.PeerObservation); ok {
				<-release
			}
			return false
		}))
		s.raft.AddNonvoter("absent", "absent:1", 0, 0)
		synctest.Wait()
		wantWritesWithin(t, c.stores[followers[0]], 15*time.Second)
		if fatal, ok := errors.AsType[*FatalError](<-c.fatal); !ok || fatal.Kind != FatalStalled {
			t.Errorf("got %v, want FatalStalled", fatal)
		}
		close(release)
		c.kill(leader)
	})
}

func TestBusyLeaderIsKept(t *testing.T) {
	for name, slow := range map[string]func(c *testCluster, leader string, followers []string){
		"its disk is slow": func(c *testCluster, leader string, _ []string) { c.hang(leader, 9*time.Second) },
		"the other disks are slow": func(c *testCluster, _ string, followers []string) {
			c.hang(followers[0], 15*time.Second)
			c.hang(followers[1], 15*time.Second)
		},
		"the only other voter has just returned": func(c *testCluster, _ string, followers []string) {
			c.kill(followers[0])
			time.Sleep(11 * time.Second)
			c.open(followers[0])
			time.Sleep(500 * time.Millisecond)
			c.kill(followers[1])
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, leader, followers := hungDisks(t)
				defer c.close()
				s := c.stores[leader]
				term := s.Term()
				slow(c, leader, followers)
				for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Second) {
					_ = commitNothing(s) // it may time out
				}
				for _, disk := range c.disks {
					disk.OnWrite(nil)
				}
				time.Sleep(30 * time.Second)
				if !s.node.LeadsIn(term) {
					t.Error("the leader was replaced")
				}
			})
		})
	}
}
