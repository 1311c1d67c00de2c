package raftstore

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/event"
	"innkeeper/raftstore/workers"
)

const (
	lazyHop  = 250 * time.Microsecond // between any two nodes
	lazySync = time.Millisecond
	// lazyLimit is the longest that a commit takes to reach a follower: two commit timeouts, a heartbeat period, and the request.
	lazyLimit = 145 * time.Millisecond
	// promptLimit is that time for a follower that does not wait for heartbeats.
	promptLimit = 45 * time.Millisecond
)

// lazyCluster is three stores whose leader owns all partitions.
type lazyCluster struct {
	*testCluster
	leaderID string
	leader   *Store
	writes   map[string]*atomic.Int64 // to each log
	channels int
}

// withLazyCluster runs a test on nodes that announce a level to each other. At LevelOldest, the leader sends everything to all followers
// immediately, as the previous release does.
func withLazyCluster(t *testing.T, level Level, test func(*testing.T, *lazyCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &lazyCluster{writes: map[string]*atomic.Int64{}}
		c.testCluster = newTestCluster(t, 3, func(c *Config) { c.Linked = func(string) Level { return level } })
		defer c.close()
		c.net.network.DefaultDelay(lazyHop, 0)
		for id := range c.disks {
			c.writes[id] = new(atomic.Int64)
			c.setSync(id, lazySync)
		}
		c.leaderID, c.leader = c.testCluster.leader()
		c.own(func(uint32) string { return c.leaderID })
		time.Sleep(time.Second)
		test(t, c)
	})
}

func (c *lazyCluster) setSync(id string, d time.Duration) {
	writes := c.writes[id]
	c.disks[id].OnWrite(func(w Write) (time.Duration, error) {
		if w.Op != "log" {
			return 0, nil
		}
		writes.Add(1)
		return d, nil
	})
}

// occupy commits a transition, and returns how long that took.
func (c *lazyCluster) occupy() time.Duration {
	began := time.Now()
	var p proposals
	c.channels++
	p.propose(c.leader, event.Occupied, fmt.Sprint("chan-", c.channels))
	p.wait(c.t)
	return time.Since(began)
}

// followers commits transitions for a second, and returns the follower that has written more often first.
func (c *lazyCluster) followers() (quick, lazy string) {
	for _, count := range c.writes {
		count.Store(0)
	}
	for range 100 {
		time.Sleep(10*time.Millisecond - c.occupy())
	}
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(c.stores)), func(id string) bool { return id == c.leaderID })
	slices.SortStableFunc(ids, func(a, b string) int { return int(c.writes[b].Load() - c.writes[a].Load()) })
	return ids[0], ids[1]
}

// slowestSpread calls change at all moments between two heartbeats, each time after a transition. It returns the longest time from such a
// call until all nodes have applied what the leader has.
func (c *lazyCluster) slowestSpread(change func()) (slowest time.Duration) {
	for i := range 30 {
		time.Sleep(time.Duration(i) * 7 * time.Millisecond)
		c.occupy()
		began := time.Now()
		change()
		for _, s := range c.stores {
			must(c.t, s.waitIndex(c.t.Context(), c.leader.View().Index))
		}
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}

func TestOneFollowerGetsTransitionsInBatches(t *testing.T) {
	withLazyCluster(t, LevelNewest, func(t *testing.T, c *lazyCluster) {
		quick, lazy := c.followers()
		if q, l := c.writes[quick].Load(), c.writes[lazy].Load(); q < 100 || l > 12 {
			t.Errorf("the followers wrote 100 entries in %d and %d writes, want 100 and one per heartbeat", q, l)
		}
		if took := c.slowestSpread(func() {}); took > lazyLimit {
			t.Errorf("a transition reached all nodes in %v", took)
		}
		checkEvents(t, c.sync())
	})
}

func TestFollowersOfThePreviousReleaseGetEveryTransition(t *testing.T) {
	withLazyCluster(t, LevelOldest, func(t *testing.T, c *lazyCluster) {
		_, other := c.followers()
		if writes, took := c.writes[other].Load(), c.slowestSpread(func() {}); writes < 100 || took > promptLimit {
			t.Errorf("100 entries took %d writes, and a transition reached all nodes in %v", writes, took)
		}
		c.net.setOnForward(func(string, bool) error {
			t.Error("a leader of the previous release was asked for events")
			return nil
		})
		defer c.stores[other].Events().Expect()()
		time.Sleep(2 * askEvery)
	})
}

// Keys and closures are rows of tables.
func TestRowsReachEveryNodeWithoutAHeartbeat(t *testing.T) {
	for _, level := range []Level{LevelOldest, LevelNewest} {
		withLazyCluster(t, level, func(t *testing.T, c *lazyCluster) {
			took := c.slowestSpread(func() { c.put(c.leader, fmt.Sprint(c.channels)) })
			t.Logf("level %d: at most %v", level, took)
			if took > promptLimit {
				t.Errorf("at level %d, a row reached all nodes in %v", level, took)
			}
		})
	}
}

func TestAssignmentsReachEveryNodeWithoutAHeartbeat(t *testing.T) {
	withLazyCluster(t, LevelNewest, func(t *testing.T, c *lazyCluster) {
		group := workers.Command{Op: workers.OpCreate, App: "app", Group: "g", Prefix: "chan-"}
		must(t, c.leader.Workers().Apply(t.Context(), group))
		if took := c.slowestSpread(func() {}); took > promptLimit {
			t.Errorf("a waiting job reached all nodes in %v", took)
		}
		join := workers.Command{Op: workers.OpJoin, App: "app", Group: "g", Worker: "w", Capacity: 100, LeaseMs: 60_000}
		must(t, c.leader.Workers().Apply(t.Context(), join))
		if took := c.slowestSpread(func() {}); took > promptLimit {
			t.Errorf("an assignment reached all nodes in %v", took)
		}
	})
}

func TestWaitingReadersGetEventsWithoutAHeartbeat(t *testing.T) {
	withLazyCluster(t, LevelNewest, func(t *testing.T, c *lazyCluster) {
		quick, lazy := c.followers()
		doneQuick, doneLazy := c.stores[quick].Events().Expect(), c.stores[lazy].Events().Expect()
		for range 2 {
			if took := c.slowestSpread(func() {}); took > promptLimit {
				t.Errorf("an event reached the readers in %v", took)
			}
			time.Sleep(askedFor + time.Second)
		}
		doneQuick()
		doneLazy()
		time.Sleep(askEvery + askedFor + time.Second)
		if _, lazy := c.followers(); c.writes[lazy].Load() > 12 {
			t.Errorf("without readers, 100 entries still take %d writes", c.writes[lazy].Load())
		}
		if took := c.slowestSpread(func() {}); took > lazyLimit {
			t.Errorf("without readers, an event reached all nodes in %v", took)
		}
	})
}

func TestReadersAskANewLeader(t *testing.T) {
	withLazyCluster(t, LevelNewest, func(t *testing.T, c *lazyCluster) {
		for _, s := range c.stores {
			defer s.Events().Expect()()
		}
		must(t, c.leader.Membership().Transfer(t.Context()))
		c.leaderID, c.leader = c.testCluster.leader()
		c.own(func(uint32) string { return c.leaderID })
		if took := c.slowestSpread(func() {}); took > promptLimit {
			t.Errorf("an event reached the readers in %v", took)
		}
	})
}

func TestExactReadsDoNotWaitForAHeartbeat(t *testing.T) {
	for name, read := range map[string]func(*testing.T, *Store, uint64) error{
		"ReadIndex":   func(t *testing.T, s *Store, _ uint64) error { return s.ReadIndex(t.Context()) },
		"WaitApplied": func(t *testing.T, s *Store, seq uint64) error { return s.Events().WaitApplied(t.Context(), seq) },
	} {
		withLazyCluster(t, LevelNewest, func(t *testing.T, c *lazyCluster) {
			took := c.slowestSpread(func() {
				for _, s := range c.stores {
					must(t, read(t, s, c.leader.View().LastSeq))
				}
			})
			if took > promptLimit {
				t.Errorf("%s took %v", name, took)
			}
		})
	}
}

// The transfer begins with a ping, which leaves with the next heartbeat. It must not wait for a second one.
func TestALazyFollowerCanTakeOver(t *testing.T) {
	withLazyCluster(t, LevelNewest, func(t *testing.T, c *lazyCluster) {
		_, lazy := c.followers()
		time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + 5*time.Millisecond)))
		c.occupy()
		began := time.Now()
		must(t, c.leader.Membership().TransferTo(t.Context(), lazy))
		if took := time.Since(began); took > 120*time.Millisecond {
			t.Errorf("the transfer took %v", took)
		}
	})
}

func TestAFaultOfTheQuickFollowerCostsMilliseconds(t *testing.T) {
	for name, fault := range map[string]func(c *lazyCluster, id string){
		"killed":          func(c *lazyCluster, id string) { c.kill(id) },
		"paused":          func(c *lazyCluster, id string) { c.net.network.Pause(c.net.host(id).IP()) },
		"slow disk":       func(c *lazyCluster, id string) { c.setSync(id, 200*time.Millisecond) },
		"a little slower": func(c *lazyCluster, id string) { c.setSync(id, 8*time.Millisecond) },
		"slow network": func(c *lazyCluster, id string) {
			c.net.network.Delay(c.net.host(id).IP(), c.net.host(c.leaderID).IP(), 30*time.Millisecond, 0)
		},
	} {
		commits := map[Level][]time.Duration{}
		for _, level := range []Level{LevelOldest, LevelNewest} {
			withLazyCluster(t, level, func(t *testing.T, c *lazyCluster) {
				quick, _ := c.followers()
				fault(c, quick)
				defer c.net.network.HealAll()
				for range 200 {
					commits[level] = append(commits[level], c.occupy())
					time.Sleep(7 * time.Millisecond)
				}
			})
			slices.Sort(commits[level])
		}
		before, now := commits[LevelOldest], commits[LevelNewest]
		t.Logf("%s: p99 %v and at most %v, against %v and %v when all get every entry", name, now[197], now[199], before[197], before[199])
		if now[199] > before[199]+12*time.Millisecond || now[190] > before[190]+time.Millisecond {
			t.Errorf("%s: p95 is %v and the slowest commit takes %v, want about %v and %v", name, now[190], now[199], before[190], before[199])
		}
	}
}

// Each follower misses the leader within three heartbeat timeouts. By then one of them must win, whichever is first.
func TestALazyFollowerDoesNotDelayAnElection(t *testing.T) {
	for range 12 {
		withLazyCluster(t, LevelNewest, func(t *testing.T, c *lazyCluster) {
			time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + 5*time.Millisecond)))
			c.occupy()
			c.kill(c.leaderID)
			for _, s := range c.stores {
				for s.Leader() == c.leaderID {
					time.Sleep(time.Millisecond)
				}
			}
			missed := time.Now()
			_, successor := c.testCluster.leader()
			if took := time.Since(missed); took > 20*time.Millisecond {
				t.Errorf("the election ended %v after both followers had missed the leader", took)
			}
			must(t, successor.Events().WaitApplied(t.Context(), 1))
		})
	}
}
