package raftnet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// PoolSize is how many idle connections Raft's transport keeps for each server.
const PoolSize = 3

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
	repeat, end := make(chan struct{}), time.Now().Add(t.Round)
	t.mu.Lock()
	if t.asked == nil {
		t.asked = map[raft.ServerID]preVote{}
	}
	t.asked[id] = preVote{r, repeat}
	t.mu.Unlock()
	if err := t.send(id, target, r, resp, end); err != nil || resp.Granted || resp.Term > r.Term {
		return err
	}
	select {
	case <-repeat:
		return t.send(id, target, r, resp, end)
	case <-time.After(time.Until(end)):
	case <-t.Stop:
	}
	return nil
}

// send repeats a request that fails before the end of its round. A follower does not use its pooled connections, so all of them can be from
// before a restart of the other server. Each would otherwise cost a round, and the other server cannot win instead if it lags.
func (t *PreVotes) send(id raft.ServerID, target raft.ServerAddress, r *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse, end time.Time) error {
	err := t.Transport.RequestPreVote(id, target, r, resp)
	for retries := 0; err != nil && retries < PoolSize && time.Now().Before(end); retries++ {
		select {
		case <-t.Stop:
			return err
		default:
			err = t.Transport.RequestPreVote(id, target, r, resp)
		}
	}
	return err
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
