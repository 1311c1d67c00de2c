package raftstore

import (
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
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
			until(t, "all nodes announce their level", func() bool { return s.View().ClusterID != "" && s.Levels().Understood("it", Level4) == nil })
		}
		require := func(s *Store, what string, level Level) {
			if err := s.Levels().Require(t.Context(), what, level); err != nil {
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

// A restarted node counts as an old one until it announces its level. That must not make small apps lose events, or requests fail.
func TestNewFeaturesWaitForARestartedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		boots := map[string]string{"n0": "a", "n1": "b", "n2": "c"}
		c := newTestCluster(t, 3, func(c *Config) { c.Boot = boots[c.Disk.NodeID()] })
		defer c.close()
		joinAs := func(boot string) { c.join(map[string]string{"n0": "a", "n1": "b", "n2": boot}) }
		s := c.stores["n0"]
		trim := &trimmer{store: s}
		supported := func() bool { return s.Levels().Understood("it", Level5) == nil }

		joinAs("silent")
		until(t, "n2 counts as old", func() bool { return s.View().ClusterID != "" && !supported() })
		if time.Sleep(5 * time.Second); trim.awaitsAnnouncement() {
			t.Error("a fold waits for a node that has never announced its level")
		}
		joinAs("c")
		until(t, "all nodes announce their level", supported)
		joinAs("restarted")
		until(t, "n2 counts as old again", func() bool { return !supported() })
		if !trim.awaitsAnnouncement() {
			t.Error("a fold does not wait for the restarted node")
		}
		if time.Sleep(announceWait); trim.awaitsAnnouncement() {
			t.Error("a fold waits forever")
		}

		if err := s.Levels().Require(t.Context(), "it", Level5); !isPending(err) || !strings.Contains(err.Error(), "node n2 has not announced") {
			t.Errorf("raising the level beside a silent node: %v", err)
		}
		time.AfterFunc(requireWait/2, func() { joinAs("c") })
		if err := s.Levels().Require(t.Context(), "it", Level5); err != nil {
			t.Errorf("raising the level does not wait for the announcement: %v", err)
		}
	})
}
