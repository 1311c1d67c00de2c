package raftnet

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

const followerSync = 5 * time.Millisecond

// slowFollower records requests, and accepts them after a sync.
type slowFollower struct {
	Transport
	mu       sync.Mutex
	requests []string
}

func (f *slowFollower) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, r *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	f.mu.Lock()
	f.requests = append(f.requests, fmt.Sprintf("%d entries after %d/%d in term %d", len(r.Entries), r.PrevLogEntry, r.PrevLogTerm, r.Term))
	f.mu.Unlock()
	time.Sleep(followerSync)
	resp.Success = true
	return nil
}

func (f *slowFollower) take() string {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	defer func() { f.requests = nil }()
	return strings.Join(f.requests, "; ")
}

func TestEarlyCalls(t *testing.T) {
	const early = "1 entries after 7/1 in term 2"
	command := raft.Log{Index: 8, Term: 2}
	for name, c := range map[string]struct {
		entry      raft.Log
		leaderSync time.Duration
		held       bool   // Raft's empty request is waiting
		early      string // what is sent during the leader's sync
		own        string // what is sent for Raft's requests
		takes      time.Duration
	}{
		"the leader is faster":   {entry: command, leaderSync: time.Millisecond, early: early, takes: followerSync},
		"the follower is faster": {entry: command, leaderSync: followerSync + earlyFresh, early: early, takes: followerSync + earlyFresh},
		"a request is delayed":   {entry: command, leaderSync: time.Millisecond, held: true, early: early, takes: followerSync},
		"the response is stale":  {entry: command, leaderSync: time.Second, early: early, own: early, takes: time.Second + followerSync},
		"a configuration":        {entry: raft.Log{Index: 8, Term: 2, Type: raft.LogConfiguration}, own: early, takes: followerSync},
		"another term":           {entry: raft.Log{Index: 8, Term: 3}, own: "1 entries after 7/1 in term 3", takes: followerSync},
		"the follower is behind": {entry: raft.Log{Index: 9, Term: 2}, own: early, takes: followerSync},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				to, q := &slowFollower{}, NewQuietTransport(time.Second)
				q.Transport = to
				var acknowledged uint64
				send := func(r raft.AppendEntriesRequest) {
					var resp raft.AppendEntriesResponse
					if err := q.AppendEntries("n1", "n1:1", &r, &resp); err != nil || !resp.Success {
						t.Errorf("%+v: %+v, %v", r, resp, err)
					}
					acknowledged = lastEntry(&r) // Raft reads the entries after the call
				}
				send(raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 6, PrevLogTerm: 1, Entries: []*raft.Log{{Index: 7, Term: 1}}})
				next := raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 7, PrevLogTerm: 1}
				var held sync.WaitGroup
				if c.held {
					held.Go(func() { send(next) })
				}
				to.take()

				began, stored := time.Now(), q.Storing([]*raft.Log{&c.entry})
				time.Sleep(c.leaderSync)
				if got := to.take(); got != c.early || q.Confirmed("n1", 2) != 7 {
					t.Errorf("during the sync: sent %q, want %q; entry %d counts as confirmed", got, c.early, q.Confirmed("n1", 2))
				}
				stored()
				held.Wait()
				next.Term, next.Entries = c.entry.Term, []*raft.Log{&c.entry}
				if acknowledged < c.entry.Index {
					send(next)
				}
				if got, took := to.take(), time.Since(began); got != c.own || took != c.takes {
					t.Errorf("after the sync: sent %q and took %v, want %q and %v", got, took, c.own, c.takes)
				}
			})
		})
	}
}
