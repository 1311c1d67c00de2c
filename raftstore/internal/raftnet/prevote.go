package raftnet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// PreVotes is a transport that repeats a refused pre-vote when the server that refused it campaigns with a shorter log.
//
// A follower refuses pre-votes until it misses the leader itself, so normally the second follower to time out wins. If that one lags, as it
// does on purpose (see schedule.go), it cannot, and the election would wait for the first one's next round. A pre-vote changes no state,
// so repeating it is safe.
type PreVotes struct {
	Transport
	Round time.Duration   // the longest time for which Raft counts the responses to a pre-vote
	Stop  <-chan struct{} // closed before Raft shuts down

	mu    sync.Mutex
	asked map[raft.ServerID]preVote // the latest request to each server; guarded by mu
}

type preVote struct {
	request *raft.RequestPreVoteRequest
	repeat  chan struct{}
}

// RequestPreVote delays a refusal, on which Raft does not act, until the end of the round.
func (t *PreVotes) RequestPreVote(id raft.ServerID, target raft.ServerAddress, r *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	repeat, over := make(chan struct{}), time.After(t.Round)
	t.mu.Lock()
	if t.asked == nil {
		t.asked = map[raft.ServerID]preVote{}
	}
	t.asked[id] = preVote{r, repeat}
	t.mu.Unlock()
	if err := t.Transport.RequestPreVote(id, target, r, resp); err != nil || resp.Granted || resp.Term > r.Term {
		return err
	}
	select {
	case <-repeat:
		return t.Transport.RequestPreVote(id, target, r, resp)
	case <-over:
	case <-t.Stop:
	}
	return nil
}

// Received is called with each pre-vote of another server.
func (t *PreVotes) Received(r *raft.RequestPreVoteRequest) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := raft.ServerID(r.ID)
	if own, ok := t.asked[id]; ok && hasShorterLog(r, own.request) {
		close(own.repeat)
		delete(t.asked, id)
	}
}

func hasShorterLog(a, b *raft.RequestPreVoteRequest) bool {
	return a.LastLogTerm < b.LastLogTerm || a.LastLogTerm == b.LastLogTerm && a.LastLogIndex < b.LastLogIndex
}
