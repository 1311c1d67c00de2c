package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/event"
)

// hungDisks is a cluster of three whose disks can be made to hang, with the ids of the leader and of the followers.
func hungDisks(t *testing.T) (c *testCluster, leader string, followers []string) {
	c = newTestCluster(t, 3, nil)
	leader, s := c.leader()
	must(t, s.Membership().Commit(context.Background(), MembershipChange{IfVersion: s.View().Table.Version}))
	for id := range c.stores {
		if id != leader {
			followers = append(followers, id)
		}
	}
	return c, leader, followers
}

// hang lets all writes of a disk take a time, and says when the first one has begun.
func (c *testCluster) hang(id string, d time.Duration) (begun <-chan struct{}) {
	first := make(chan struct{})
	var writes atomic.Int64
	c.disks[id].OnWrite(func(Write) (time.Duration, error) {
		if writes.Add(1) == 1 {
			close(first)
		}
		return d, nil
	})
	return first
}

// stopped drops a store that stopped because of its disk.
func (c *testCluster) stopped(id string) {
	c.t.Helper()
	var fatal *FatalError
	if err := c.stores[id].Close(); !errors.As(err, &fatal) || fatal.Kind != FatalDisk {
		c.t.Errorf("%s: got %v, want a FatalError of the disk", id, err)
	}
	delete(c.stores, id)
	c.net.set(id, nil)
}

// TestFollowerWithAHungDiskStops: it answers heartbeats for ever, and applies nothing.
func TestFollowerWithAHungDiskStops(t *testing.T) {
	for _, tc := range []struct {
		name  string
		elect bool // another leader, whose term the disk cannot store
	}{{"under one leader", false}, {"under the next leader", true}} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, leader, followers := hungDisks(t)
				defer c.close()
				begun := c.hang(followers[0], time.Hour)
				start := time.Now()
				s := c.stores[leader]
				must(t, s.Membership().Commit(context.Background(), MembershipChange{IfVersion: s.View().Table.Version}))
				<-begun
				if tc.elect {
					must(t, s.Membership().TransferTo(context.Background(), followers[1]))
				}
				<-c.fatal
				if d := time.Since(start); d < 20*time.Second || d > 21*time.Second {
					t.Errorf("stopped after %v, want twice the timeout of 10s", d)
				}
				c.stopped(followers[0])
			})
		})
	}
}

// TestSlowDiskIsNoHungDisk: writes that return in time, and a follower that has nothing to write, stop nobody.
func TestSlowDiskIsNoHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		c.hang(followers[0], 19*time.Second)
		s := c.stores[leader]
		for range 5 {
			must(t, s.Membership().Commit(context.Background(), MembershipChange{IfVersion: s.View().Table.Version}))
		}
		time.Sleep(5 * time.Minute)
		c.disks[followers[0]].OnWrite(nil)
		time.Sleep(time.Minute)
		select {
		case err := <-c.fatal:
			t.Error(err)
		default:
		}
		if got, want := c.stores[followers[0]].View().Table.Version, s.View().Table.Version; got != want {
			t.Errorf("the follower is at version %d, the leader at %d", got, want)
		}
	})
}

// Close gives up on a slow disk. Raft must still shut down and release the disk when the writes have ended.
func TestStopContinuesAfterItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, nil)
		defer c.close()
		id, s := c.leader()
		must(t, s.Membership().Commit(context.Background(), MembershipChange{IfVersion: s.View().Table.Version}))
		c.hang(id, 9*time.Second)
		for range 3 {
			_, _ = s.Tables().Put(context.Background(), Put{Table: "t", Key: "k", Value: []byte("v")}) // it times out
		}
		if s.Close() == nil {
			t.Fatal("Close has waited for all writes")
		}
		delete(c.stores, id)
		time.Sleep(time.Minute)
		session, err := c.disks[id].storage().Start()
		must(t, err)
		must(t, session.Close())
	})
}

// TestStorageStallKeepsFollowers: when the disks of all nodes hang, the leader stops. The others wait for their disks, since they
// hold no leases, and have what is in memory only.
func TestStorageStallKeepsFollowers(t *testing.T) {
	t.Run("the leader writes", func(t *testing.T) { testStorageStall(t, false) })
	t.Run("the leader has nothing to write", func(t *testing.T) { testStorageStall(t, true) })
}

func testStorageStall(t *testing.T, quiet bool) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		s := c.stores[leader]
		time.Sleep(time.Second) // until the leader has written all that a new cluster does
		first, second := c.hang(followers[0], time.Minute), c.hang(followers[1], time.Minute)
		go s.Membership().Commit(context.Background(), MembershipChange{IfVersion: s.View().Table.Version})
		<-first
		<-second
		c.hang(leader, time.Minute) // it has stored the entry
		if !quiet {
			go s.Membership().Commit(context.Background(), MembershipChange{IfVersion: s.View().Table.Version})
		}
		<-c.fatal
		c.stopped(leader)
		time.Sleep(time.Minute)
		for _, id := range followers {
			c.disks[id].OnWrite(nil)
		}
		time.Sleep(2 * time.Minute)
		c.leader()
		select {
		case err := <-c.fatal:
			t.Error(err)
		default:
		}
	})
}

// TestReceiverOfASnapshotWithAHungDiskStops: it does nothing else until the snapshot is stored.
func TestReceiverOfASnapshotWithAHungDiskStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(c *Config) { c.SnapshotEntries, c.TrailingEntries, c.SnapshotInterval = 10, 1, time.Second })
		defer c.close()
		c.own(func(uint32) string { return "n0" })
		for i := range 50 {
			var p proposals
			p.propose(c.stores["n0"], event.Occupied, fmt.Sprint("chan-", i))
			p.wait(t)
		}
		for c.stores["n0"].Stats().Snapshots == 0 {
			time.Sleep(time.Second)
		}
		c.disks["n9"] = NewMemDisk()
		c.disks["n9"].SetNodeID("n9")
		c.disks["n9"].OnWrite(func(w Write) (time.Duration, error) {
			if w.Op == "snapshot" {
				return time.Hour, nil
			}
			return 0, nil
		})
		c.open("n9")
		_, leader := c.leader()
		must(t, leader.Membership().AddNonvoter(context.Background(), "n9", "n9:1"))
		began := time.Now()
		<-c.fatal
		if took := time.Since(began); took > 2*time.Minute {
			t.Errorf("stopped after %v", took)
		}
		c.stopped("n9")
	})
}
