package raftstore

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// interruptTransfers attempts two transfers to a follower that is behind, and then takes the quorum away for a second. Only the same node can win
// the next election, because the other follower is down by then. That one is restarted at the end.
func (c *testCluster) interruptTransfers(leader string, followers []string, transfer func(to string) error) {
	s, behind, other := c.stores[leader], followers[0], followers[1]
	c.net.isolate(behind, true)
	time.Sleep(100 * time.Millisecond)
	must(c.t, commitNothing(s))
	time.Sleep(100 * time.Millisecond) // the library now waits for a connection
	for range 2 {
		if transfer(behind) == nil {
			c.t.Fatal("leadership passed to a node that is behind")
		}
		synctest.Wait()
	}
	c.kill(other)
	time.Sleep(time.Second)
	c.net.isolate(behind, false)
	if id, _ := c.leader(); id != leader {
		c.t.Fatalf("%s was elected with an incomplete log", id)
	}
	c.open(other)
}

func TestInterruptedTransferLeavesTheLeaderWorking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		s := c.stores[leader]
		c.interruptTransfers(leader, followers, func(to string) error { return s.Membership().TransferTo(context.Background(), to) })
		if err := commitNothing(s); err != nil {
			t.Errorf("the re-elected leader refuses writes: %v", err)
		}
	})
}

func TestTransferSkipsUnfitFollowers(t *testing.T) {
	for name, disable := range map[string]func(c *testCluster, id string){
		"stopped":     (*testCluster).kill,
		"unreachable": func(c *testCluster, id string) { c.net.isolate(id, true) },
		"hung disk":   func(c *testCluster, id string) { c.hang(id, 4*time.Second) },
		"restarted": func(c *testCluster, id string) {
			c.kill(id)
			time.Sleep(12 * time.Second) // the library's next attempt to replicate is 8 s away
			c.open(id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, leader, followers := hungDisks(t)
				defer c.close()
				s := c.stores[leader]
				disable(c, followers[0])
				must(t, commitNothing(s))
				refused := make(chan error, 1)
				go func() { refused <- s.Membership().TransferTo(context.Background(), followers[0]) }()
				synctest.Wait()
				began := time.Now()
				must(t, commitNothing(s))
				if took := time.Since(began); took > 50*time.Millisecond {
					t.Errorf("the attempt delayed a write by %v", took)
				}
				if err := <-refused; !errors.Is(err, ErrNoSuccessor) || !s.IsLeader() {
					t.Fatalf("got %v, want ErrNoSuccessor", err)
				}
				must(t, s.Membership().Transfer(context.Background()))
				if id, _ := c.leader(); id != followers[1] {
					t.Errorf("%s leads, want %s", id, followers[1])
				}
				c.disks[followers[0]].OnWrite(nil)
			})
		})
	}
}

func TestTransferUnderLoadTakesOneElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		c.net.network.DefaultDelay(20*time.Millisecond, 0)
		s := c.stores[leader]
		term := s.Term()
		var writers sync.WaitGroup
		for range 10 {
			writers.Go(func() {
				var err error
				for err == nil {
					_, err = s.confirmedView(context.Background())
				}
				if !errors.Is(err, ErrNotLeader) {
					t.Errorf("a write ended with %v, want ErrNotLeader", err)
				}
			})
			time.Sleep(7 * time.Millisecond)
		}
		must(t, s.Membership().TransferTo(context.Background(), followers[0]))
		writers.Wait()
		if id, next := c.leader(); id != followers[0] || next.Term() != term+1 {
			t.Errorf("%s leads in term %d, want %s in term %d", id, next.Term(), followers[0], term+1)
		}
	})
}

func TestBusyLeaderWithASlowDiskTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		s := c.stores[leader]
		c.hang(leader, 600*time.Millisecond)
		for range 3 {
			go commitNothing(s)
			time.Sleep(50 * time.Millisecond)
		}
		must(t, s.Membership().TransferTo(context.Background(), followers[0]))
		if id, _ := c.leader(); id != followers[0] {
			t.Errorf("%s leads, want %s", id, followers[0])
		}
	})
}
