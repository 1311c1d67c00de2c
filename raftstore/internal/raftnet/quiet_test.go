package raftnet

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// followers answers calls with err, and counts them.
type followers struct {
	Transport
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
	const timeout = quietFor * commitTimeout
	call := func(entry, commit uint64, entries ...uint64) *raft.AppendEntriesRequest {
		r := &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: entry, PrevLogTerm: 2, LeaderCommitIndex: commit}
		for _, i := range entries {
			r.Entries = append(r.Entries, &raft.Log{Index: i, Term: 2})
		}
		return r
	}
	synctest.Test(t, func(t *testing.T) {
		to := &followers{}
		q := NewQuietTransport(commitTimeout)
		q.Transport = to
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
		storing := func(index uint64) { q.Storing([]*raft.Log{{Index: index, Term: 2, Type: raft.LogNoop}})() }
		storing(7)
		takes("an entry", call(6, 6, 7), 0)
		q.Committed(7)
		takes("its commit", call(7, 7), 0)
		takes("nothing", call(7, 7), timeout)
		takes("a heartbeat", &raft.AppendEntriesRequest{Term: 2}, 0)
		in(time.Millisecond, func() { storing(8) })
		takes("nothing, and an entry comes", call(7, 7), time.Millisecond)
		takes("nothing, and an entry came just before", call(7, 7), 0)
		takes("that entry", call(7, 7, 8), 0)
		in(time.Millisecond, func() { q.Committed(8) })
		takes("nothing, until it is committed", call(8, 7), time.Millisecond)
		takes("that commit again, which the delayed request has announced", call(8, 8), timeout)
		in(time.Millisecond, q.Release)
		takes("nothing, and leadership changes", call(8, 8), time.Millisecond)
		to.err = context.DeadlineExceeded
		takes("nothing, to a follower that is gone", call(8, 8), timeout)
		takes("the same again", call(8, 8), 0)
		to.err = nil
		takes("nothing, to one that is back", call(8, 8), 0)
		in(time.Millisecond, q.Stop)
		takes("nothing, and the node stops", call(8, 8), time.Millisecond)
		takes("nothing, from a node that stops", call(8, 8), 0)
	})
}
