package raftstore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/fsm"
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

// The goroutine that has sent the first attempt stays inside Raft until the disk returns, so another one has to send the retry.
func TestOwnerRetriesWhileItsOwnCommitHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, leader, followers := hungDisks(t)
		defer c.close()
		c.own(func(uint32) string { return leader })
		s := c.stores[leader]
		c.disks[leader].OnWrite(func(Write) (time.Duration, error) { return time.Minute, nil })
		var p proposals
		p.propose(s, event.Occupied, "a")
		time.Sleep(time.Second)
		s.Abdicate(followers[1:])
		time.Sleep(2 * s.config.ApplyTimeout)
		if s.Stats().Retries == 0 {
			t.Error("the attempt was not abandoned")
		}
		c.disks[leader].OnWrite(nil)
		time.Sleep(time.Minute)
		s.Reinstate()
		p.wait(t)
		if events := c.sync(); len(events) != 1 || s.Stats().Repetitive != 0 {
			t.Errorf("the events are %v, and %d transitions were repeated", events, s.Stats().Repetitive)
		}
	})
}

// A node waits for its handlers before it closes the store, so they must not wait for the disk.
func TestForwardedProposalEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1, nil)
		defer c.close()
		c.own(func(uint32) string { return "n0" })
		id, s := c.leader()
		c.disks[id].OnWrite(func(Write) (time.Duration, error) { return time.Second, nil })
		defer c.disks[id].OnWrite(nil)
		var body fsm.RecordBody
		body.Add(&event.Transition{Kind: event.Occupied, App: "app", Name: nameIn(0), TimeMs: 1})
		const timeout = 100 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		began := time.Now()
		response, err := s.HandleForward(ctx, body.AppendRecord([]byte{forwardRecords, forwardVersion}, 0, s.View().Table.Slots[0].Epoch, 1))
		must(t, err)
		if _, err := decodeAnswer(response); !errors.Is(err, ErrUnknownOutcome) || time.Since(began) != timeout {
			t.Errorf("got %v after %v, want an unknown outcome after %v", err, time.Since(began), timeout)
		}
	})
}
