package raftstore

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var errDiskFull = &fs.PathError{Op: "write", Path: "log", Err: syscall.ENOSPC}

func commitNothing(s *Store) error {
	return s.Membership().Commit(context.Background(), MembershipChange{IfVersion: s.View().Table.Version})
}

func (c *testCluster) checkNoneStopped() {
	c.t.Helper()
	select {
	case err := <-c.fatal:
		c.t.Errorf("a store stopped: %v", err)
	default:
	}
}

func TestLeaderAbdicatesWithoutItsDisk(t *testing.T) {
	for name, fault := range map[string]func(Write) (time.Duration, error){
		"hung": func(Write) (time.Duration, error) { return time.Minute, nil },
		"full": func(Write) (time.Duration, error) { return 0, errDiskFull },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, leader, followers := hungDisks(t)
				defer c.close()
				old, next := c.stores[leader], c.stores[followers[1]]
				c.disks[leader].OnWrite(fault)
				pending := make(chan error, 1)
				go func() { pending <- commitNothing(old) }()
				time.Sleep(time.Second)

				old.Abdicate(followers[1:])
				time.Sleep(100 * time.Millisecond) // less than an election timeout
				if old.IsLeader() || !next.IsLeader() {
					t.Fatalf("the old leader leads: %v, its successor: %v", old.IsLeader(), next.IsLeader())
				}
				if len(pending) == 0 || !errors.Is(<-pending, ErrUnknownOutcome) {
					t.Error("the pending command did not return with an unknown outcome")
				}
				must(t, commitNothing(next))

				time.Sleep(50 * time.Second)
				c.disks[leader].OnWrite(nil)
				time.Sleep(time.Minute)
				old.Reinstate()
				c.checkNoneStopped()
				if got, want := old.Stats().AppliedIndex, next.Stats().AppliedIndex; got != want {
					t.Errorf("the old leader has applied entry %d, want %d", got, want)
				}
				must(t, next.Membership().TransferTo(context.Background(), leader))
			})
		})
	}
}

func TestFullDiskStopsANodeThatHasNotAbdicated(t *testing.T) {
	for size, want := range map[int]time.Duration{1: 0, 3: 3 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newTestCluster(t, size, nil)
			defer c.close()
			leader, s := c.leader()
			must(t, commitNothing(s))
			c.disks[leader].OnWrite(func(Write) (time.Duration, error) { return 0, errDiskFull })
			began := time.Now()
			go commitNothing(s)
			if err := <-c.fatal; !errors.Is(err, syscall.ENOSPC) || time.Since(began) != want {
				t.Errorf("%d nodes: stopped after %v with %v; want ENOSPC after %v", size, time.Since(began), err, want)
			}
			c.stopped(leader)
		})
	}
}

func TestSnapshotOnAFullDiskIsPostponed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, nil)
		defer c.close()
		leader, s := c.leader()
		must(t, commitNothing(s))
		c.disks[leader].OnWrite(func(w Write) (time.Duration, error) {
			if w.Op == "snapshot" {
				return 0, errDiskFull
			}
			return 0, nil
		})
		if err := s.Snapshot(context.Background()); err == nil {
			t.Error("a snapshot was written to a full disk")
		}
		must(t, commitNothing(s))
		c.disks[leader].OnWrite(nil)
		must(t, s.Snapshot(context.Background()))
		c.checkNoneStopped()
	})
}
