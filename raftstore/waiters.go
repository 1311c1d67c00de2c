package raftstore

import (
	"context"
	"sync"
	"time"

	"innkeeper/cluster/protocol"
)

// The leader sends channel transitions immediately only to a quorum, and to the other followers with the next heartbeat (see package
// raftnet). This file keeps that delay from readers that wait on a follower.

const (
	// askEvery is how often a follower tells the leader that readers wait there.
	askEvery = 5 * time.Second
	// askedFor is how long the leader remembers that. Afterward, events reach the follower with the next heartbeat.
	askedFor = 3 * askEvery
)

// waiters counts the readers that wait for events on this node.
type waiters struct {
	mu     sync.Mutex
	count  int
	recent bool // one has begun to wait since the leader was last asked
	asking bool // askWhileWaiting is running
}

// Expect makes new events reach this node without delay until done is called. Call it before waiting for them on a node that may not lead.
func (e *Events) Expect() (done func()) {
	w := &e.store.waiters
	w.mu.Lock()
	defer w.mu.Unlock()
	w.count++
	w.recent = true
	if !w.asking {
		w.asking = true
		e.store.spawnLoop(e.store.askWhileWaiting)
	}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.count--
	}
}

// keepAsking reports whether a reader has waited since the previous call.
func (w *waiters) keepAsking() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.asking, w.recent = w.count > 0 || w.recent, false
	return w.asking
}

func (s *Store) askWhileWaiting() {
	for s.waiters.keepAsking() {
		newLeader, again := s.newLeader.wait(), time.After(askEvery)
		if leader := s.Leader(); leader != s.config.NodeID && s.config.Forward != nil && s.canAsk(leader) {
			ctx, cancel := context.WithTimeout(s.ctx, s.config.Heartbeat) // a leader that hangs has no successor before then
			request := append([]byte{forwardWaiting, forwardVersion}, s.config.NodeID...)
			_, _ = s.config.Forward.Forward(ctx, leader, request) // after a failure, events arrive with the heartbeats until the next request
			cancel()
		}
		select {
		case <-newLeader:
		case <-again:
		case <-s.ctx.Done():
			return
		}
	}
}

// canAsk reports whether another node knows the request forwardWaiting.
func (s *Store) canAsk(node string) bool {
	return node != "" && protocol.WaitingReaders.SupportedBy(int(s.config.Linked(node)))
}

// forwardedWaiting is the leader's side of askWhileWaiting.
func (s *Store) forwardedWaiting(node string) []byte {
	if s.membership.addrOf(node) != "" {
		s.calls.Asked(node, askedFor)
	}
	return appendVerdicts(nil, nil)
}

// answerIndex returns the answer to a follower that will wait until it has applied as much as view.
func (s *Store) answerIndex(view *View) []byte {
	s.calls.Flush()
	return appendNewest(nil, view.Index)
}

// updateVoters tells the transport which followers can complete a quorum.
func (s *Store) updateVoters() {
	if voters, known := s.membership.otherVoters(); known {
		s.calls.SetVoters(voters)
	}
}
