package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/protocol"
)

var newest = protocol.AtLevel("the newest feature", protocol.LevelNewest)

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
			until(t, "all nodes announce their level", func() bool { return s.View().ClusterID != "" && s.Levels().Check(newest).Usable() })
		}
		require := func(s *Store, what string, level Level) {
			if err := s.Levels().Require(t.Context(), protocol.AtLevel(what, int(level))); err != nil {
				t.Error(err)
			}
		}
		var all sync.WaitGroup
		for _, s := range c.stores {
			all.Go(func() { require(s, "second", LevelNewest) })
		}
		all.Wait()

		log.mu.Lock()
		text := log.b.String()
		log.mu.Unlock()
		if strings.Count(text, "feature level raised") > 2 || strings.Count(text, fmt.Sprintf("feature_level=%d feature=second", LevelNewest)) != 1 {
			t.Errorf("want one line for each raise, got:\n%s", text)
		}
	})
}

// A node that has not announced its level is not an older one. That must not make requests fail.
func TestFeaturesWaitForANewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
		c := newTestCluster(t, 3, func(c *Config) { c.Boot = boots[c.Disk.NodeID()] })
		defer c.close()
		s := c.stores["n0"]

		c.join(map[string]string{"n0": "a", "n1": "b", "n2": "silent"})
		until(t, "only n2 is missing", func() bool {
			return s.View().ClusterID != "" && len(s.Levels().Check(newest).Unannounced) == 1
		})
		err := s.Levels().Require(t.Context(), newest)
		if e, ok := errors.AsType[*protocol.UnsupportedError](err); !ok || !e.Pending || !strings.Contains(err.Error(), "node n2 has not announced") {
			t.Errorf("raising the level beside a silent node: %v", err)
		}
		time.AfterFunc(requireWait/2, func() { c.join(boots) })
		if err := s.Levels().Require(t.Context(), newest); err != nil {
			t.Errorf("raising the level does not wait for the announcement: %v", err)
		}
	})
}

// Node n2 restarts, and dies before it has announced anything.
func TestLastKnownLevelCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
		c := newTestCluster(t, 3, func(c *Config) { c.Boot, c.Release = boots[c.Disk.NodeID()], "1.2.3" })
		defer c.close()
		levels := c.stores["n0"].Levels()
		c.join(boots)
		until(t, "all nodes announce their level", func() bool {
			return len(c.stores["n0"].View().Members) == 3 && levels.Check(newest).Usable()
		})
		c.kill("n2")
		c.join(map[string]string{"n0": "a", "n1": "b", "n2": "restarted"})
		time.Sleep(time.Second)

		err := levels.Require(t.Context(), newest)
		if err != nil || !slices.Contains(levels.Readers(), protocol.Node{ID: "n2", Level: int(LevelNewest), Release: "1.2.3"}) {
			t.Errorf("readers %+v, error %v", levels.Readers(), err)
		}
	})
}

func TestNewClusterStartsAtTheLevelOfItsFounders(t *testing.T) {
	for name, tc := range map[string]struct{ limit, third, want Level }{
		"all are new":                      {LevelNewest, LevelNewest, LevelNewest},
		"one is older":                     {LevelNewest, LevelOldest, LevelOldest},
		"a setting":                        {LevelOldest, LevelNewest, LevelOldest},
		"a setting below the oldest level": {3, LevelNewest, LevelOldest},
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
				until(t, "the level rises", func() bool { return c.stores["n1"].Levels().Recorded() == tc.want })

				// An upgrade must stay reversible, also when the founder restarts.
				time.Sleep(time.Second)
				third = LevelNewest
				for _, id := range []string{"n2", "n0"} {
					c.kill(id)
					c.open(id)
					time.Sleep(10 * time.Second)
				}
				if got := c.stores["n1"].Levels().Recorded(); got != tc.want {
					t.Errorf("the level is %d after an upgrade, want %d", got, tc.want)
				}
			})
		})
	}
}
