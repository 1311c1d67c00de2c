package raftnet

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// brokenPool grants a pre-vote after some requests have failed.
type brokenPool struct {
	Transport
	failures, requests int
	takes              time.Duration
}

func (p *brokenPool) RequestPreVote(_ raft.ServerID, _ raft.ServerAddress, _ *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	time.Sleep(p.takes)
	p.requests++
	if p.requests <= p.failures {
		return io.ErrClosedPipe
	}
	resp.Granted = true
	return nil
}

func TestPreVoteGetsPastBrokenConnections(t *testing.T) {
	for name, c := range map[string]struct {
		pool     brokenPool
		requests int
		granted  bool
	}{
		"the server has restarted": {brokenPool{failures: PoolSize}, PoolSize + 1, true},
		"the server is down":       {brokenPool{failures: 100}, PoolSize + 1, false},
		"the round is over":        {brokenPool{failures: 1, takes: 2 * time.Second}, 1, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var resp raft.RequestPreVoteResponse
			err := (&PreVotes{Transport: &c.pool, Round: time.Second}).RequestPreVote("b", "b", &raft.RequestPreVoteRequest{}, &resp)
			if resp.Granted != c.granted || (err == nil) != c.granted || c.pool.requests != c.requests {
				t.Errorf("%s: granted is %t after %d requests, with the error %v", name, resp.Granted, c.pool.requests, err)
			}
		})
	}
}
