package raftstore

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// The previous release knows these forwarded requests, except forwardWaiting. The sender of a new one must check the receiver's level first.
func TestReleasedForwards(t *testing.T) {
	var known []byte
	for n := range 256 {
		if _, _, err := splitForward([]byte{byte(n), 1}); err == nil {
			known = append(known, byte(n))
		}
	}
	if want := []byte{1, 2, 4, forwardReport, forwardIndex, forwardWake, forwardWaiting}; !slices.Equal(known, want) {
		t.Errorf("this version knows the forwarded requests %v, want %v", known, want)
	}
}

// plant makes the planted command a command of this version for one test.
func plant(t *testing.T) {
	fsm.SetPlantedLevel(int(LevelNewest))
	t.Cleanup(func() { fsm.SetPlantedLevel(0) })
}

func (s *Store) putPlanted(value string) error {
	_, err := s.Tables().write(context.Background(), &fsm.TableChange{Put: Put{Table: "t", Key: "k", Value: []byte(value)}, Planted: true})
	return err
}

// join commits the members as they run.
func (c *testCluster) join(boots map[string]string) {
	c.t.Helper()
	for {
		_, s := c.leader()
		change := MembershipChange{IfVersion: s.View().Table.Version}
		for node, boot := range boots {
			change.Members = append(change.Members, Member{Node: node, Boot: boot, State: Alive})
		}
		if err := s.Membership().Commit(c.t.Context(), change); err == nil {
			return
		}
	}
}

// until waits for a condition, in fake time.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for range 2000 {
		if ok() {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("20 s pass without this: %s", what)
}

// TestPlantedCommandWaitsForAllNodes: one node of three runs the previous release. A command that it does not know is refused until it
// is replaced, and so is that node once the command was used.
func TestPlantedCommandWaitsForAllNodes(t *testing.T) {
	plant(t)
	synctest.Test(t, func(t *testing.T) {
		boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
		old := map[string]bool{"n2": true}
		var oldRuns atomic.Bool
		oldRuns.Store(true)
		c := newTestCluster(t, 3, func(c *Config) {
			id := c.Disk.NodeID()
			c.Linked = func(node string) Level {
				if node == "n2" && oldRuns.Load() {
					return LevelOldest
				}
				return 0
			}
			if old[id] {
				c.Level = LevelOldest
				return
			}
			c.Boot, c.Release = boots[id], "0.2.0"
		})
		defer func() { c.close() }()
		c.join(boots)
		until(t, "two nodes announce themselves", func() bool {
			_, first := c.stores["n1"].Tables().Row(fsm.TableVersions, keyReader+"n0")
			_, second := c.stores["n0"].Tables().Row(fsm.TableVersions, keyReader+"n1")
			return first && second
		})
		for _, id := range []string{"n0", "n1"} {
			err := c.stores[id].putPlanted("early")
			if older, ok := errors.AsType[*protocol.UnsupportedError](err); !ok || !strings.HasPrefix(older.Error(), "node n2 runs an older version, which does not support the command planted; upgrade it") {
				t.Errorf("%s: got %v", id, err)
			}
			if got := c.stores[id].Levels().InForce(); got != LevelOldest {
				t.Errorf("%s: level %d is in force", id, got)
			}
		}

		// Upgraded. The member of its boot before has still to be replaced.
		c.kill("n2")
		delete(old, "n2")
		oldRuns.Store(false)
		boots["n2"] = "d"
		c.open("n2")
		if err := c.stores["n0"].putPlanted("early"); err == nil {
			t.Error("what ran there last does not count")
		}
		c.join(boots)
		for id, s := range c.stores { // each of them checks its own copy of the log before it proposes
			until(t, id+" sees that all understand the planted command", func() bool { return s.Levels().Check(protocol.AtLevel("it", protocol.LevelNewest)).Usable() })
		}
		if got := c.stores["n0"].Levels().InForce(); got != LevelOldest {
			t.Errorf("level %d is in force although nobody needs it", got)
		}
		for i, id := range slices.Sorted(maps.Keys(c.stores)) {
			if err := c.stores[id].putPlanted(id); err != nil {
				t.Fatalf("%s: %v", id, err)
			}
			if got := c.stores[id].Levels().InForce(); got != LevelNewest {
				t.Errorf("%d: level %d is in force after use", i, got)
			}
		}

		// The released version again, on the same disk: it must not get what it cannot read.
		c.kill("n2")
		old["n2"] = true
		setStable(t, c.disks["n2"], disk.KeyLevel, nil) // it does not look there
		c.open("n2")
		if err := c.stores["n1"].putPlanted("late"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		select {
		case err := <-c.fatal:
			t.Errorf("a released node stopped: %v", err)
		default:
		}
		if row, _ := c.stores["n2"].Tables().Row("t", "k"); string(row.Value) == "late" {
			t.Error("a released node was sent a command that it does not know")
		}
		c.kill("n2")
		delete(old, "n2")
		c.open("n2")
		until(t, "the node catches up when it is upgraded again", func() bool {
			row, _ := c.stores["n2"].Tables().Row("t", "k")
			return string(row.Value) == "late"
		})
	})
}

// TestOlderVersionSaysWhatItNeeds: a node that announces levels, on a disk of a cluster that uses more than it knows.
func TestOlderVersionSaysWhatItNeeds(t *testing.T) {
	plant(t)
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(c *Config) { c.Boot, c.Release = "a", "0.2.0" })
		defer func() { c.close() }()
		c.join(map[string]string{"n0": "a"})
		until(t, "the command is taken", func() bool { return c.stores["n0"].putPlanted("x") == nil })
		time.Sleep(time.Second) // until it is on the disk
		c.kill("n0")
		_, err := Open(Config{
			Disk: c.disks["n0"], Listener: c.net.listen("n0:1"), Dial: c.net.dialer("n0"), Level: LevelOldest,
		})
		if err == nil || !strings.Contains(err.Error(), "upgrade this node to innkeeper 0.2.0 or later") {
			t.Errorf("got %v", err)
		}
	})
}

func TestReaders(t *testing.T) {
	members := []Member{{Node: "a", Boot: "1"}, {Node: "b", Boot: "2"}, {Node: "c", Boot: "3", State: Dead}, {Node: "d", Boot: "4"}, {Node: "f", Boot: "5", State: Dead}}
	announced := map[string]announcement{
		"a": {"1", 2, "0.2.0"},
		"b": {"1", 2, "0.2.0"}, // before it restarted
		"c": {"3", 3, "0.3.0"},
		"d": {"4", 2, "0.2.0"},
	}
	linked := map[string]Level{"a": 2, "d": 1, "g": 3} // d runs another program by now
	got := readersOf(members, []ServerInfo{{ID: "a"}, {ID: "c"}, {ID: "e"}, {ID: "g"}}, func(node string) protocol.Node {
		return lastKnown(node, announced[node], linked[node])
	})
	want := []protocol.Node{ // the dead member c may return; f is no longer a server
		{ID: "a", Level: 2, Release: "0.2.0"}, {ID: "b", Level: 2, Release: "0.2.0"}, {ID: "c", Level: 3, Release: "0.3.0", Down: true},
		{ID: "d", Level: 1}, {ID: "e"}, {ID: "g", Level: 3},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
