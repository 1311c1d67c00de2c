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

// reads shares questions for the leader's applied index among those who ask at the same time. An answer counts for everybody who
// asked before the question was sent, so at most one question of a node is under way, however many readers there are.
type reads struct {
	store   *Store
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
		index, err := s.reads.leaderIndex(ctx)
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
func (q *reads) leaderIndex(ctx context.Context) (uint64, error) {
	r, err := q.join()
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

// join returns a question that is not sent yet.
func (q *reads) join() (*read, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		q.next = &read{done: make(chan struct{})}
	}
	r := q.next
	if !q.running {
		if !q.store.future(q.answer) {
			q.next = nil
			return nil, ErrClosed
		}
		q.running = true
	}
	return r, nil
}

// answer sends one question after the other until nobody asks.
func (q *reads) answer() {
	for {
		q.mu.Lock()
		r := q.next
		q.next = nil
		q.running = r != nil
		q.mu.Unlock()
		if r == nil {
			return
		}
		r.index, r.err = q.ask(q.store.ctx)
		close(r.done)
	}
}

func (q *reads) ask(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, q.store.config.ApplyTimeout)
	defer cancel()
	leader := q.store.Leader()
	if leader == q.store.config.NodeID {
		view, err := q.store.confirmedView(ctx)
		if err != nil {
			return 0, err
		}
		return view.Index, nil
	}
	if leader == "" || q.store.config.Forward == nil {
		return 0, &NotLeaderError{Leader: leader}
	}
	answer, err := q.store.config.Forward.Forward(ctx, leader, []byte{forwardIndex, forwardVersion})
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return decodeNewest(answer)
}

// confirmedView is the leader's side. A barrier that commits proves that this node still leads, and that it has applied all
// that earlier leaders committed; what it knew before as leader may be neither.
func (s *Store) confirmedView(ctx context.Context) (*View, error) {
	err := s.awaitWrite(ctx, func() error { return s.raft.Barrier(s.config.ApplyTimeout).Error() })
	return s.View(), err
}
