package raftstore

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/raftstore/internal/disk"
)

// lockedBuffer collects the log lines of several stores.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

// staleCluster has three stopped nodes. The row "acknowledged" was committed by holder and restored, while lagging was down. Then the disk
// of restored was replaced with an earlier copy.
type staleCluster struct {
	*testCluster
	holder, restored, lagging string
	log                       lockedBuffer
}

func newStaleCluster(t *testing.T, restoreLeader bool, voterWait time.Duration) *staleCluster {
	c := &staleCluster{}
	c.testCluster = newTestCluster(t, 3, func(config *Config) {
		config.Logger, config.VoterWait = slog.New(slog.NewTextHandler(&c.log, nil)), voterWait
	})
	id, leader := c.leader()
	followers := slices.DeleteFunc([]string{"n0", "n1", "n2"}, func(n string) bool { return n == id })
	c.holder, c.restored, c.lagging = id, followers[0], followers[1]
	if restoreLeader {
		c.holder, c.restored = c.restored, c.holder
	}
	c.put(leader, "first")
	c.everyoneHas("first")
	copied := c.disks[c.restored].Clone()
	c.kill(c.lagging)
	c.put(leader, "acknowledged")
	time.Sleep(2 * repairStateInterval)
	c.kill(c.holder)
	c.kill(c.restored)
	c.disks[c.restored] = copied
	return c
}

func (c *testCluster) put(s *Store, key string) {
	c.t.Helper()
	_, err := s.Tables().Put(c.t.Context(), Put{Table: "t", Key: key, Value: []byte("v")})
	must(c.t, err)
}

func (c *testCluster) everyoneHas(key string) {
	c.t.Helper()
	for id, s := range c.stores {
		until(c.t, id+" has the row "+key, func() bool { _, there := s.Tables().Row("t", key); return there })
	}
}

func (c *testCluster) noLeaderFor(d time.Duration) {
	c.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		for id, s := range c.stores {
			if s.IsLeader() {
				c.t.Fatalf("%s was elected", id)
			}
		}
	}
}

func TestRestoredCopyLosesNoCommittedEntry(t *testing.T) {
	for name, restoreLeader := range map[string]bool{"follower": false, "leader": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newStaleCluster(t, restoreLeader, 0)
				defer c.close()
				c.open(c.restored)
				time.Sleep(time.Minute) // time without contact to any server does not count
				c.open(c.lagging)
				c.noLeaderFor(4 * time.Second)
				c.open(c.holder)
				c.everyoneHas("acknowledged")
				until(t, "the node reports the repair", func() bool { return c.log.has("Raft state repaired") })
				if !c.log.has("stale Raft state detected") {
					t.Error("the stale node was not reported")
				}
			})
		})
	}
}

// TestDivergedNodeIsRepaired plants the bug, with a wait too short to matter: the stale node and the lagging one elect a leader without
// the entry. The node that has applied it must not mix the two histories.
func TestDivergedNodeIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStaleCluster(t, false, time.Nanosecond)
		defer c.close()
		c.open(c.restored)
		c.open(c.lagging)
		_, leader := c.leader()
		c.put(leader, "later")
		if _, there := leader.Tables().Row("t", "acknowledged"); there {
			t.Fatal("the entry survived, so this scenario does not test the vote guard")
		}
		c.open(c.holder)
		err := <-c.fatal
		c.kill(c.holder)
		must(t, DiscardDamaged(c.disks[c.holder], err))
		c.open(c.holder)
		c.everyoneHas("later")
	})
}

func TestProvenStaleNodeKeepsWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		id, leader := c.leader()
		copied := c.disks[id].Clone()
		c.put(leader, "acknowledged")
		time.Sleep(2 * repairStateInterval)
		others := slices.DeleteFunc([]string{"n0", "n1", "n2"}, func(n string) bool { return n == id })
		for _, node := range append(others, id) {
			c.kill(node)
		}
		c.disks[id] = copied
		c.open(id)
		c.open(others[0])
		c.noLeaderFor(30 * time.Second)
		c.open(others[1])
		c.everyoneHas("acknowledged")
	})
}

// TestAllDisksRestored: copies of different ages must not block each other.
func TestAllDisksRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		_, leader := c.leader()
		copies := map[string]*MemDisk{}
		for _, id := range []string{"n0", "n1", "n2"} {
			c.put(leader, id)
			time.Sleep(2 * repairStateInterval)
			copies[id] = c.disks[id].Clone()
		}
		for id, disk := range copies {
			c.kill(id)
			c.disks[id] = disk
		}
		for id := range copies {
			c.open(id)
		}
		c.everyoneHas("n2")
	})
}

func TestLeaderReportsAndRepairsAStaleFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lockedBuffer
		c := newTestCluster(t, 3, func(config *Config) { config.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		defer c.close()
		id, leader := c.leader()
		follower := "n0"
		if id == follower {
			follower = "n1"
		}
		copied := c.disks[follower].Clone()
		c.put(leader, "row")
		time.Sleep(time.Second)
		c.kill(follower)
		c.open(follower)
		c.everyoneHas("row")
		if log.has("stale Raft state") {
			t.Fatal("an ordinary restart was reported as stale")
		}
		c.kill(follower)
		c.disks[follower] = copied
		c.open(follower)
		c.everyoneHas("row")
		if !log.has("stale Raft state detected on a follower") || leader.Stats().StaleDetected != 1 {
			t.Error("the leader did not report the follower")
		}
	})
}

func TestDiscardedNodeDoesNotVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newStaleCluster(t, false, 0)
		defer c.close()
		if other := errors.New("no space left"); DiscardDamaged(c.disks[c.restored], other) != other {
			t.Fatal("state was discarded for an error that is not damage")
		}
		must(t, DiscardDamaged(c.disks[c.restored], &CorruptError{Cause: errors.New("flipped bit")}))
		c.open(c.restored)
		c.open(c.lagging)
		c.noLeaderFor(30 * time.Second)
		c.open(c.holder)
		c.everyoneHas("acknowledged")
		time.Sleep(time.Second)
		if n := c.stores[c.restored].Stats().DamageDiscarded; n != 1 {
			t.Errorf("%d discards counted, want 1", n)
		}

		// The repaired node counts again, also after a restart.
		c.kill(c.holder)
		c.kill(c.restored)
		c.open(c.restored)
		_, leader := c.leader()
		c.put(leader, "later")
	})
}

// TestDiscardedFounderDoesNotElectItself: while it catches up, the first node of a cluster sees a configuration in which it is the only voter.
func TestDiscardedFounderDoesNotElectItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, nil)
		defer c.close()
		c.leader()
		c.kill("n0")
		setStable(t, c.disks["n0"], disk.KeyDiscarded, []byte("flipped bit"))
		c.open("n0")
		c.noLeaderFor(10 * time.Second)
	})
}
