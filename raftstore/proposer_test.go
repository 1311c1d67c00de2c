package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/proposal"
)

func TestTransitionsThatNobodyAwaitsShareACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, nil)
		defer c.close()
		c.own(func(uint32) string { return "n0" })
		_, s := c.leader()
		var p proposals
		expect := func(about string, commits uint64, delay time.Duration, propose func()) {
			t.Helper()
			before, began := s.Stats().Commits.Count, time.Now()
			propose()
			p.wait(t)
			if n, took := s.Stats().Commits.Count-before, time.Since(began); n != commits || took != delay {
				t.Errorf("%s: %d commits after %v, want %d after %v", about, n, took, commits, delay)
			}
		}
		expect("occupied", 1, 0, func() { p.propose(s, event.Occupied, "a") })
		expect("vacated before occupied", 1, proposal.ShareDelay/2, func() {
			p.propose(s, event.Vacated, "a")
			time.Sleep(proposal.ShareDelay / 2)
			p.propose(s, event.Occupied, "b")
		})
		expect("vacated and closed", 1, proposal.ShareDelay, func() {
			p.propose(s, event.Vacated, "b")
			time.Sleep(proposal.ShareDelay / 2)
			p.propose(s, event.Closed, "b")
		})
		expect("vacated while a subscriber waits", 1, 0, func() {
			p.propose(s, event.Vacated, "c")
			synctest.Wait()
			s.Channels().Expedite()
		})
		time.Sleep(2 * proposal.ShareWindow)
		expect("vacated on a quiet node", 1, 0, func() { p.propose(s, event.Vacated, "d") })
	})
}
