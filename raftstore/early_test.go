package raftstore

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestACommitWaitsForOneSyncOfTheLeaderAndAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		leader, s := c.leader()
		c.put(s, "first")
		c.everyoneHas("first")
		const slow = 8 * time.Millisecond
		for _, syncs := range []struct{ leader, followers time.Duration }{{slow, slow}, {slow, slow / 4}, {slow / 4, slow}} {
			for id, disk := range c.disks {
				delay := syncs.followers
				if id == leader {
					delay = syncs.leader
				}
				disk.OnWrite(func(Write) (time.Duration, error) { return delay, nil })
			}
			for _, idle := range []time.Duration{slow, time.Second} {
				time.Sleep(idle)
				began := time.Now()
				c.put(s, fmt.Sprint(syncs, idle))
				if took := time.Since(began); took != slow {
					t.Errorf("with syncs of %v, after %v: a commit took %v, want %v", syncs, idle, took, slow)
				}
			}
		}
	})
}
