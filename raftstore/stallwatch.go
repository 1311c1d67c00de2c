package raftstore

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	stallCheckInterval = time.Second
	// successorChecks is for how many checks a stalled leader stays out of elections if no other node wins one.
	successorChecks = 3
	// stepDownChecks is how many checks Raft may take to leave the leader state, which it normally does within Config.LeaderLease.
	stepDownChecks = 10
)

// stallWatch replaces a leader that has a quorum but commits nothing. Raft does not, because the heartbeats of such a leader continue.
type stallWatch struct {
	store  *Store
	ticker *time.Ticker
}

// watchForStalls applies a stallPolicy until the store stops.
func watchForStalls(s *Store) {
	w := stallWatch{s, time.NewTicker(stallCheckInterval)}
	defer w.ticker.Stop()
	var policy stallPolicy
	var pings <-chan pingResult
	for w.nextCheck() {
		sample := w.sample(pings)
		ping, stalled := policy.observe(sample)
		pings = nil
		switch {
		case stalled:
			w.resign(sample)
			policy = stallPolicy{}
		case ping:
			pings = followers{s}.ping(followers{s}.voters())
			w.tryWrite()
		}
	}
}

// nextCheck waits for the next check, and returns false when the store stops.
func (w stallWatch) nextCheck() bool {
	select {
	case <-w.store.ctx.Done():
		return false
	case <-w.ticker.C:
		return true
	}
}

// sample takes no lock that Raft or the state machine could hold for long.
func (w stallWatch) sample(pings <-chan pingResult) leaderSample {
	s := w.store
	if !s.IsLeader() {
		return leaderSample{}
	}
	writes, last := s.writes.load(), s.raft.LastIndex()
	sample := leaderSample{
		progress:  leaderProgress{s.Term(), s.View().Index, writes.succeeded},
		lastIndex: last,
		waiting:   writes.running > 0 || writes.failing || s.raft.CommitIndex() < last,
		writing:   s.disk.writing.Load() > 0,
		applying:  s.machine.applying.Load(),
		voters:    len(followers{s}.voters()) + 1,
		answered:  map[string]uint64{},
	}
	for len(pings) > 0 {
		result := <-pings
		if result.err == nil {
			sample.answered[result.server.ID] = result.lastIndex
		}
	}
	return sample
}

// tryWrite appends an empty entry after a failed write, so that an idle leader can show that it works.
func (w stallWatch) tryWrite() {
	s := w.store
	if writes := s.writes.load(); writes.failing && writes.running == 0 {
		s.spawnLoop(func() { _, _ = s.confirmedView(s.ctx) }) // the next sample has the outcome
	}
}

// resign gives up leadership, and returns when this node may be elected again. It stops the store if Raft's main loop is blocked, because the node
// could not follow its successor either.
func (w stallWatch) resign(sample leaderSample) {
	s := w.store
	if !sample.replaceable() { // an election would only interrupt the leases
		s.log.Error("the leader commits nothing, and no other voter can replace it; start all voters and check the network, or restart this node",
			"applying", sample.applying)
		return
	}
	s.log.Error("giving up leadership because nothing is committed although a quorum responds",
		"last_index", sample.lastIndex, "commit_index", s.raft.CommitIndex(), "applying", sample.applying)
	s.abdicate(stalledLeader, slices.Collect(maps.Keys(sample.answered)))
	defer s.reinstate(stalledLeader)
	for checks, blocked := 1, 0; w.nextCheck(); checks++ {
		if s.raft.State() != raft.Leader {
			if s.Leader() != "" || checks >= successorChecks {
				return
			}
		} else if s.disk.writing.Load() == 0 && !s.machine.applying.Load() {
			blocked++
		}
		if blocked == stepDownChecks {
			s.fail(&FatalError{FatalStalled, errors.New("its main loop did not step down as the leader; restart the node")})
			return
		}
	}
}
