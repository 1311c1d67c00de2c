package raftstore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"innkeeper/raftstore/internal/fsm"
	"innkeeper/raftstore/workers"
)

const (
	// wakeBatchBytes bounds the names of the channels that wait for the next command of a group.
	wakeBatchBytes = 64 << 10
	// wakeTimeout is short enough that a waiting publish can still reach the successor of a leader that hangs.
	wakeTimeout = 2 * time.Second
)

type groupID struct{ app, group string }

// wakeQueue batches requests for jobs. A group has an entry while a goroutine commits its batches, one at a time.
type wakeQueue struct {
	mu      sync.Mutex
	batches map[groupID]*wakeBatch
}

type wakeBatch struct {
	channels map[string]bool
	bytes    int
}

// add reports whether the group needs a goroutine. It drops the channel if the batch is full.
func (q *wakeQueue) add(id groupID, channel string) (first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.batches == nil {
		q.batches = map[groupID]*wakeBatch{}
	}
	b, running := q.batches[id]
	if b == nil {
		b = &wakeBatch{channels: map[string]bool{}}
		q.batches[id] = b
	}
	if !b.channels[channel] && b.bytes < wakeBatchBytes {
		b.channels[channel] = true
		b.bytes += len(channel)
	}
	return !running
}

// take returns the next batch, or nil if the group's goroutine must end.
func (q *wakeQueue) take(id groupID) *wakeBatch {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.batches[id]
	if b == nil {
		delete(q.batches, id)
	} else {
		q.batches[id] = nil
	}
	return b
}

// WakeRules returns the rules of an app's groups. It takes no lock.
func (l *WorkerLog) WakeRules(app string) []workers.WakeRule {
	return (*l.store.machine.wakeRules.Load())[app]
}

// Awake is [fsm.State.Awake].
func (l *WorkerLog) Awake(app, group, channel string, epoch uint64) bool {
	return locked(l.store, func(s *fsm.State) bool { return s.Awake(app, group, channel, epoch) })
}

// Wake requests a job for a channel, and does not block. The request can be lost, so the caller repeats it until the channel is Awake.
func (l *WorkerLog) Wake(app, group, channel string) {
	id := groupID{app, group}
	first := l.wakes.add(id, channel)
	if first {
		l.store.future(func() { l.drainWakes(id) })
	}
}

func (l *WorkerLog) drainWakes(id groupID) {
	for l.store.ctx.Err() == nil {
		b := l.wakes.take(id)
		if b == nil {
			return
		}
		c := workers.Command{Op: workers.OpWake, App: id.app, Group: id.group}
		l.Read(func(s *workers.State) {
			for channel := range b.channels {
				if s.CanWake(id.app, id.group, channel) {
					c.Channels = append(c.Channels, []byte(channel))
				}
			}
		})
		if len(c.Channels) > 0 {
			_ = l.commitWake(c) // see Wake
		}
	}
}

// commitWake returns when this node has applied the command, so that repeated requests cost no second commit.
func (l *WorkerLog) commitWake(c workers.Command) error {
	ctx, cancel := context.WithTimeout(l.store.ctx, wakeTimeout)
	defer cancel()
	leader := l.Leader()
	if l.IsLeader() {
		return l.Apply(ctx, c)
	}
	if leader == "" || l.store.config.Forward == nil {
		return &NotLeaderError{Leader: leader}
	}
	answer, err := l.store.config.Forward.Forward(ctx, leader, c.Append([]byte{forwardWake, forwardVersion}))
	if err != nil {
		return err
	}
	index, err := decodeNewest(answer)
	if err != nil {
		return err
	}
	return l.store.waitIndex(ctx, index)
}

// forwardedWake is the leader's side of commitWake.
func (l *WorkerLog) forwardedWake(ctx context.Context, body []byte) ([]byte, error) {
	c, err := workers.DecodeCommand(body)
	if err != nil || c.Op != workers.OpWake {
		return nil, fmt.Errorf("forwarded request for jobs: %w", ErrInvalid)
	}
	if err := l.Apply(ctx, *c); err != nil {
		return appendRefusal(nil, err), nil
	}
	return appendNewest(nil, l.store.View().Index), nil
}
