package raftstore

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/protocol"
)

func TestEachRaiseIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lockedBuffer
		boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
		c := newTestCluster(t, 3, func(c *Config) {
			id := c.Disk.NodeID()
			c.Boot, c.Logger = boots[id], slog.New(slog.NewTextHandler(&log, nil)).With("by", id)
		})
		defer c.close()
		c.join(boots)
		for _, s := range c.stores {
			until(t, "all nodes announce their level", func() bool { return s.View().ClusterID != "" && s.Levels().Check(protocol.Journal).Usable() })
		}
		require := func(s *Store, what string, level Level) {
			if err := s.Levels().Require(t.Context(), protocol.AtLevel(what, int(level))); err != nil {
				t.Error(err)
			}
		}
		follower := "n0"
		if leader, _ := c.leader(); leader == follower {
			follower = "n1"
		}
		require(c.stores[follower], "first", Level3)
		var all sync.WaitGroup
		for _, s := range c.stores {
			all.Go(func() { require(s, "second", Level4) })
		}
		all.Wait()

		log.mu.Lock()
		text := log.b.String()
		log.mu.Unlock()
		if strings.Count(text, "feature level raised") != 2 || !log.has("by="+follower+" feature_level=3 feature=first") || !log.has("feature_level=4 feature=second") {
			t.Errorf("want one line for each raise, got:\n%s", text)
		}
	})
}

// A node that has not announced its level is not an older one. That must not make small apps lose events, or requests fail.
func TestFeaturesWaitForANewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
		c := newTestCluster(t, 3, func(c *Config) { c.Boot = boots[c.Disk.NodeID()] })
		defer c.close()
		s := c.stores["n0"]
		trim := &trimmer{store: s}

		c.join(map[string]string{"n0": "a", "n1": "b", "n2": "silent"})
		until(t, "only n2 is missing", func() bool {
			return s.View().ClusterID != "" && len(s.Levels().Check(protocol.FinalRuns).Unannounced) == 1
		})
		if !trim.awaitsAnnouncement() {
			t.Error("a fold does not wait for the node")
		}
		if time.Sleep(announceWait); trim.awaitsAnnouncement() {
			t.Error("a fold waits forever")
		}
		err := s.Levels().Require(t.Context(), protocol.FinalRuns)
		if e, ok := errors.AsType[*protocol.UnsupportedError](err); !ok || !e.Pending || !strings.Contains(err.Error(), "node n2 has not announced") {
			t.Errorf("raising the level beside a silent node: %v", err)
		}
		time.AfterFunc(requireWait/2, func() { c.join(boots) })
		if err := s.Levels().Require(t.Context(), protocol.FinalRuns); err != nil {
			t.Errorf("raising the level does not wait for the announcement: %v", err)
		}
	})
}

// Node n2 restarts, and dies before it has announced anything.
func TestLastKnownLevelCounts(t *testing.T) {
	for name, linked := range map[string]Level{"the same version": 0, "rolled back to the first release": LevelReleased} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
				var link atomic.Int64
				c := newTestCluster(t, 3, func(c *Config) {
					c.Boot, c.Release = boots[c.Disk.NodeID()], "1.2.3"
					c.Linked = func(node string) Level { return map[string]Level{"n2": Level(link.Load())}[node] }
				})
				defer c.close()
				levels := c.stores["n0"].Levels()
				c.join(boots)
				until(t, "all nodes announce their level", func() bool {
					return len(c.stores["n0"].View().Members) == 3 && levels.Check(protocol.AppRemoval).Usable()
				})
				c.kill("n2")
				link.Store(int64(linked))
				c.join(map[string]string{"n0": "a", "n1": "b", "n2": "restarted"})
				time.Sleep(time.Second)
				link.Store(0)

				err := levels.Require(t.Context(), protocol.AppRemoval)
				if known := slices.Contains(levels.Readers(), protocol.Node{ID: "n2", Level: int(LevelNewest), Release: "1.2.3"}); known != (linked == 0) || known != (err == nil) {
					t.Errorf("readers %+v, error %v", levels.Readers(), err)
				}
			})
		})
	}
}

func TestNewClusterStartsAtTheLevelOfItsFounders(t *testing.T) {
	for name, tc := range map[string]struct{ limit, third, want Level }{
		"all are new":  {LevelNewest, LevelNewest, LevelNewest},
		"one is older": {LevelNewest, Level4, Level4},
		"a setting":    {Level3, LevelNewest, Level3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				boots, third := map[string]string{"n0": "a", "n1": "b", "n2": "c"}, tc.third
				c := newTestCluster(t, 3, func(c *Config) {
					c.Boot, c.FoundingLevel = boots[c.Disk.NodeID()], func() Level { return tc.limit }
					if c.Disk.NodeID() == "n2" {
						c.Level = third
					}
				})
				defer c.close()
				c.join(boots)
				until(t, "the level rises", func() bool { return c.stores["n1"].Levels().InForce() == tc.want })

				// An upgrade must stay reversible, also when the founder restarts.
				time.Sleep(time.Second)
				third = LevelNewest
				for _, id := range []string{"n2", "n0"} {
					c.kill(id)
					c.open(id)
					time.Sleep(10 * time.Second)
				}
				if got := c.stores["n1"].Levels().InForce(); got != tc.want {
					t.Errorf("the level is %d after an upgrade, want %d", got, tc.want)
				}
			})
		})
	}
}
