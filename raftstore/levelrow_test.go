package raftstore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/protocol"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

func withBoots(t *testing.T, test func(c *testCluster, boots map[string]string)) {
	synctest.Test(t, func(t *testing.T) {
		boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
		c := newTestCluster(t, 3, func(c *Config) { c.Boot = boots[c.Disk.NodeID()] })
		defer c.close()
		test(c, boots)
	})
}

func levelSwap(s *Store, level Level) fsm.TableChange {
	_, version := s.levels.recorded()
	return fsm.TableChange{Put: Put{Table: fsm.TableVersions, Key: fsm.KeyLevel, Value: fsm.LevelRow{Level: int(level)}.Encode()}, Was: &version}
}

// forceLevel commits a level without any check, as a leader of 0.6 does, and returns the version of the row.
func (c *testCluster) forceLevel(level Level) uint64 {
	_, s := c.leader()
	result, err := s.apply(context.Background(), fsm.EncodeTableChange(levelSwap(s, level)))
	must(c.t, err)
	return result.(fsm.TableResult).Version
}

// wantLevel checks the row on all nodes. A version of 0 matches any.
func (c *testCluster) wantLevel(want Level, wantVersion uint64) {
	c.t.Helper()
	time.Sleep(10 * time.Second)
	for id, s := range c.stores {
		if level, version := s.levels.recorded(); Level(level) != want || wantVersion != 0 && version != wantVersion {
			c.t.Errorf("%s has level %d in version %d of the row, want %d in version %d", id, level, version, want, wantVersion)
		}
	}
}

func TestWaitingFeatureDoesNotLowerTheLevel(t *testing.T) {
	withBoots(t, func(c *testCluster, _ map[string]string) {
		c.join(map[string]string{"n0": "a", "n1": "b", "n2": "silent"})
		required := make(chan error, 1)
		go func() { required <- c.stores["n0"].Levels().Require(context.Background(), protocol.StoredMessages) }()
		time.Sleep(time.Second) // it waits for n2
		version := c.forceLevel(Level6)
		must(c.t, <-required)
		c.wantLevel(Level6, version)
	})
}

func TestLeaderRefusesALowerLevel(t *testing.T) {
	withBoots(t, func(c *testCluster, boots map[string]string) {
		c.join(boots)
		version := c.forceLevel(Level6)
		c.wantLevel(Level6, version)
		for _, s := range c.stores {
			swap := levelSwap(s, Level2)
			for _, change := range []fsm.TableChange{swap, {Put: swap.Put}, {Put: Put{Table: swap.Table, Key: swap.Key}, Remove: true}} {
				result, err := s.tables.write(context.Background(), &change)
				if err != nil || !result.Exists {
					c.t.Errorf("%+v: got %+v, %v, want a conflict", change, result, err)
				}
			}
		}
		c.wantLevel(Level6, version)
	})
}

func TestFallenLevelIsRestored(t *testing.T) {
	for name, tc := range map[string]struct {
		compacted, unsaved bool
		want               Level
	}{
		"from the log":         {false, true, Level6},
		"from the disk":        {true, false, Level6},
		"not without evidence": {true, true, Level2},
	} {
		t.Run(name, func(t *testing.T) {
			withBoots(t, func(c *testCluster, boots map[string]string) {
				c.forceLevel(Level6)
				c.wantLevel(Level2, c.forceLevel(Level2)) // nodes that are not members leave it alone
				for id := range boots {
					if tc.compacted {
						must(c.t, c.stores[id].Snapshot(context.Background()))
					}
					c.kill(id)
					if tc.unsaved {
						setStable(t, c.disks[id], disk.KeyLevel, nil)
					}
				}
				for id := range boots {
					c.open(id)
				}
				c.join(boots)
				c.wantLevel(tc.want, 0)
			})
		})
	}
}

func TestLevelIsNotRestoredBesideAnOlderNode(t *testing.T) {
	withBoots(t, func(c *testCluster, boots map[string]string) {
		c.forceLevel(Level6)
		version := c.forceLevel(Level2)
		_, err := c.stores["n0"].tables.Put(context.Background(), Put{Table: fsm.TableVersions, Key: keyReader + "n2", Value: announcement{"old", Level5, ""}.encode()})
		must(c.t, err)
		c.join(map[string]string{"n0": "a", "n1": "b", "n2": "old"})
		c.wantLevel(Level2, version)
		c.join(boots)
		c.wantLevel(Level6, 0)
	})
}

func TestLevelThatFallsDuringAnUpgradeIsRestored(t *testing.T) {
	withBoots(t, func(c *testCluster, boots map[string]string) {
		c.join(boots)
		c.wantLevel(Level6, c.forceLevel(Level6))
		c.forceLevel(Level2)
		c.wantLevel(Level6, 0)
	})
}
