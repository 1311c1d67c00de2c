package raftstore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"innkeeper/channel/event"
)

// followers answers calls with err, and counts them.
type followers struct {
	caller
	calls int
	err   error
}

func (f *followers) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, _ *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f.calls++
	resp.Success = f.err == nil
	return f.err
}

func TestCallsThatTellNothingWait(t *testing.T) {
	const commitTimeout = 20 * time.Millisecond
	const patience = quietFor * commitTimeout
	call := func(entry, commit uint64, entries ...uint64) *raft.AppendEntriesRequest {
		r := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: entry, PrevLogTerm: 2, LeaderCommitIndex: commit}
		for _, i := range entries {
			r.Entries = append(r.Entries, &raft.Log{Index: i, Term: 2})
		}
		return r
	}
	synctest.Test(t, func(t *testing.T) {
		to := &followers{}
		q := newQuietTransport(commitTimeout)
		q.caller = to
		takes := func(what string, r *raft.AppendEntriesRequest, want time.Duration) {
			t.Helper()
			before, began := to.calls, time.Now()
			var resp raft.AppendEntriesResponse
			if err := q.AppendEntries("n1", "n1:1", r, &resp); !errors.Is(err, to.err) || resp.Success != (to.err == nil) {
				t.Errorf("%s: answer %+v, %v", what, resp, err)
			}
			if took := time.Since(began); took != want || to.calls != before+1 {
				t.Errorf("%s: took %v with %d calls, want %v and one", what, took, to.calls-before, want)
			}
		}
		in := func(d time.Duration, f func()) { time.AfterFunc(d, f) }
		q.storing(7)
		takes("an entry", call(6, 6, 7), 0)
		q.committed(7)
		takes("its commit", call(7, 7), 0)
		takes("nothing", call(7, 7), patience)
		takes("a heartbeat", &raft.AppendEntriesRequest{Term: 2}, 0)
		in(time.Millisecond, func() { q.storing(8) })
		takes("nothing, and an entry comes", call(7, 7), time.Millisecond)
		takes("nothing, and an entry came just before", call(7, 7), 0)
		takes("that entry", call(7, 7, 8), 0)
		in(time.Millisecond, func() { q.committed(8) })
		takes("nothing, until it is committed", call(8, 7), time.Millisecond)
		takes("its commit", call(8, 8), 0)
		in(time.Millisecond, q.release)
		takes("nothing, and leadership changes", call(8, 8), time.Millisecond)
		to.err = context.DeadlineExceeded
		takes("nothing, to a follower that is gone", call(8, 8), patience)
		takes("the same again", call(8, 8), 0)
		to.err = nil
		takes("nothing, to one that is back", call(8, 8), 0)
		in(time.Millisecond, q.stop)
		takes("nothing, and the node stops", call(8, 8), time.Millisecond)
		takes("nothing, from a node that stops", call(8, 8), 0)
	})
}

// TestFollowersHearOfCommitsSoon commits entries after pauses of all lengths: no call that is held back may keep followers waiting.
func TestFollowersHearOfCommitsSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		epoch := s.View().Table.Slots[0].Epoch
		for i := range 40 {
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
			outcome := make(chan error)
			began := time.Now()
			s.Channels().Propose(0, epoch, event.Transition{Kind: []event.Kind{event.Occupied, event.Vacated}[i%2], App: "app", Name: nameIn(0), TimeMs: 1}, func(err error) { outcome <- err })
			s.Channels().Expedite() // or vacated would wait for a commit to share
			if err := <-outcome; err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 20*time.Millisecond {
				t.Errorf("the commit after a pause of %d ms took %v", 7*i, took)
			}
			for id, other := range c.stores {
				for other.Stats().LastEvent < uint64(i+1) {
					time.Sleep(time.Millisecond)
				}
				if took := time.Since(began); took > 65*time.Millisecond {
					t.Errorf("%s heard of the commit after a pause of %d ms in %v", id, 7*i, took)
				}
			}
		}
	})
}

// TestIdleLeaderThatIsCutOff has nothing to tell its followers, and must notice all the same that they do not answer.
func TestIdleLeaderThatIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		time.Sleep(time.Second)
		c.net.isolate(leader, true)
		time.Sleep(s.config.LeaderLease + s.config.Heartbeat)
		for range 100 {
			if err := s.Verify(t.Context()); err == nil {
				t.Fatal("a leader that nobody hears confirms that it leads")
			}
			time.Sleep(7 * time.Millisecond)
		}
		if s.IsLeader() {
			t.Error("still leads")
		}
	})
}
