package raftstore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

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
	_, version := s.levels.row()
	return fsm.TableChange{Put: Put{Table: fsm.TableVersions, Key: fsm.KeyLevel, Value: fsm.LevelRow{Level: int(level)}.Encode()}, Was: &version}
}

// forceLevel commits a level without any check, and returns the version of the row.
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
		if level, version := s.levels.row(); Level(level) != want || wantVersion != 0 && version != wantVersion {
			c.t.Errorf("%s has level %d in version %d of the row, want %d in version %d", id, level, version, want, wantVersion)
		}
	}
}

func TestLeaderRefusesALowerLevel(t *testing.T) {
	withBoots(t, func(c *testCluster, boots map[string]string) {
		c.join(boots)
		c.wantLevel(LevelOldest, 0)
		version := c.forceLevel(LevelNewest)
		c.wantLevel(LevelNewest, version)
		for _, s := range c.stores {
			swap := levelSwap(s, LevelOldest)
			for _, change := range []fsm.TableChange{swap, {Put: swap.Put}, {Put: Put{Table: swap.Table, Key: swap.Key}, Remove: true}} {
				result, err := s.tables.write(context.Background(), &change)
				if err != nil || !result.Exists {
					c.t.Errorf("%+v: got %+v, %v, want a conflict", change, result, err)
				}
			}
		}
		c.wantLevel(LevelNewest, version)
	})
}
