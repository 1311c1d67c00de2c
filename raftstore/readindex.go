package raftstore

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// readAgain is the wait before a leader that did not answer, or is not known, is asked again.
const readAgain = 50 * time.Millisecond

// keyReadBarrier is the row of the versions table that serves as a barrier while the leader is below Level3.
const keyReadBarrier = "read-barrier"

// reads shares questions for the leader's applied index among those who ask at the same time. An answer counts for everybody who
// asked before the question was sent, so at most one question of a node is under way, however many readers there are.
type reads struct {
	mu      sync.Mutex
	next    *read // guarded by mu; what those who ask now wait for, nil when nobody does
	running bool  // guarded by mu
}

// read is one question. index and err are set before done is closed.
type read struct {
	done  chan struct{}
	index uint64
	err   error
}

// ReadIndex returns when this node has applied everything that was committed before the call: events, cursors, members and table rows.
// What is read here afterwards is no older than that. It costs an entry in the log and, on a node that does not lead,
// a request to the leader; calls at the same time share both. While there is no leader it goes on trying until ctx ends.
func (s *Store) ReadIndex(ctx context.Context) error {
	for {
		index, err := s.leaderIndex(ctx)
		if err == nil {
			return s.waitIndex(ctx, index)
		}
		if ctx.Err() != nil || !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUnknownOutcome) {
			return fmt.Errorf("read index: %w", err)
		}
		t := time.NewTimer(readAgain)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return fmt.Errorf("read index: %w: %w", ctx.Err(), err)
		case <-s.ctx.Done():
			t.Stop()
			return fmt.Errorf("read index: %w", ErrClosed)
		}
	}
}

// waitIndex returns when the state machine has applied a Raft index.
func (s *Store) waitIndex(ctx context.Context, index uint64) error {
	for {
		advanced := s.advanced.wait()
		if s.View().Index >= index {
			return nil
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return fmt.Errorf("wait for Raft index %d: %w", index, ctx.Err())
		case <-s.ctx.Done():
			return fmt.Errorf("wait for Raft index %d: %w", index, ErrClosed)
		}
	}
}

// leaderIndex returns a Raft index that covers every command committed before the call.
func (s *Store) leaderIndex(ctx context.Context) (uint64, error) {
	r, err := s.joinRead()
	if err != nil {
		return 0, err
	}
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// joinRead returns a question that is not sent yet.
func (s *Store) joinRead() (*read, error) {
	s.reads.mu.Lock()
	defer s.reads.mu.Unlock()
	if s.reads.next == nil {
		s.reads.next = &read{done: make(chan struct{})}
	}
	r := s.reads.next
	if !s.reads.running {
		if !s.future(s.answerReads) {
			s.reads.next = nil
			return nil, ErrClosed
		}
		s.reads.running = true
	}
	return r, nil
}

// answerReads sends one question after the other until nobody asks.
func (s *Store) answerReads() {
	for {
		s.reads.mu.Lock()
		r := s.reads.next
		s.reads.next = nil
		s.reads.running = r != nil
		s.reads.mu.Unlock()
		if r == nil {
			return
		}
		r.index, r.err = s.askIndex(s.ctx)
		close(r.done)
	}
}

func (s *Store) askIndex(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, s.config.ApplyTimeout)
	defer cancel()
	leader := s.Leader()
	if leader == s.config.NodeID {
		view, err := s.confirmedView(ctx)
		if err != nil {
			return 0, err
		}
		return view.Index, nil
	}
	if leader == "" || s.config.Forward == nil {
		return 0, &NotLeaderError{Leader: leader}
	}
	if level := s.config.Linked(leader); level != 0 && level < Level3 {
		// An older leader reports only its newest event. A write returns when it is applied here, and so is everything before it.
		_, err := s.Put(ctx, Put{Table: tableVersions, Key: keyReadBarrier})
		return s.View().Index, err
	}
	answer, err := s.config.Forward.Forward(ctx, leader, []byte{forwardIndex, forwardVersion})
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return decodeNewest(answer)
}

// confirmedView is the leader's side. A barrier that commits proves that this node still leads, and that it has applied all
// that earlier leaders committed; what it knew before as leader may be neither.
func (s *Store) confirmedView(ctx context.Context) (*View, error) {
	err := s.await(ctx, func() error { return s.raft.Barrier(s.config.ApplyTimeout).Error() })
	return s.View(), err
}
