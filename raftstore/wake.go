package raftstore

import (
	"context"
	"fmt"
	"maps"
	"slices"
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

// batchKey identifies the requests that can share a command. op is one of batchedOps.
type batchKey struct {
	op         workers.Op
	app, group string
}

// batchedOps are the commands that any node may ask the leader to commit.
var batchedOps = []workers.Op{workers.OpWake, workers.OpCancel, workers.OpAbsent, workers.OpPresent}

// wakeQueue batches requests for jobs. A key has an entry while a goroutine commits its batches, one at a time.
type wakeQueue struct {
	mu      sync.Mutex
	batches map[batchKey]*wakeBatch
}

type wakeBatch struct {
	channels map[string]bool
	bytes    int
}

// add reports whether the group needs a goroutine. It drops the channel if the batch is full.
func (q *wakeQueue) add(id batchKey, channel string) (first bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.batches == nil {
		q.batches = map[batchKey]*wakeBatch{}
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
func (q *wakeQueue) take(id batchKey) *wakeBatch {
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

// Spent is [workers.State.Spent].
func (l *WorkerLog) Spent(app, group, channel string) bool {
	return locked(l.store, func(s *fsm.State) bool { return s.Workers().Spent(app, group, channel) })
}

// HasOtherGroup is [workers.State.HasOtherGroup].
func (l *WorkerLog) HasOtherGroup(app, channel string, token uint64) bool {
	return locked(l.store, func(s *fsm.State) bool { return s.Workers().HasOtherGroup(app, channel, token) })
}

// Wake requests a job for a channel, and does not block. The request can be lost, so the caller repeats it until the channel is Awake.
func (l *WorkerLog) Wake(app, group, channel string) {
	l.request(batchKey{workers.OpWake, app, group}, channel)
}

// EndBackoff reports that a channel has received a cancel, and does not block. If the request is lost, the backoff runs to its end.
func (l *WorkerLog) EndBackoff(app, group, channel string) {
	if locked(l.store, func(s *fsm.State) bool { return s.Workers().CanCancel(app, group, channel) }) {
		l.request(batchKey{workers.OpCancel, app, group}, channel)
	}
}

func (l *WorkerLog) request(id batchKey, channel string) {
	first := l.wakes.add(id, channel)
	if first {
		l.store.future(func() { l.drainWakes(id) })
	}
}

func (l *WorkerLog) drainWakes(id batchKey) {
	for l.store.ctx.Err() == nil {
		b := l.wakes.take(id)
		if b == nil {
			return
		}
		_ = l.commitBatch(id, slices.Collect(maps.Keys(b.channels))) // see Wake and EndBackoff
	}
}

// WakeAll requests jobs for some channels, and returns when that is committed.
func (l *WorkerLog) WakeAll(app, group string, channels []string) error {
	for len(channels) > 0 {
		n := 0
		for size := 0; n < len(channels) && size < wakeBatchBytes; n++ {
			size += len(channels[n])
		}
		if err := l.commitBatch(batchKey{workers.OpWake, app, group}, channels[:n]); err != nil {
			return err
		}
		channels = channels[n:]
	}
	return nil
}

// commitBatch omits the channels that the command would not change.
func (l *WorkerLog) commitBatch(id batchKey, channels []string) error {
	c := workers.Command{Op: id.op, App: id.app, Group: id.group}
	l.Read(func(s *workers.State) {
		changes := s.CanWake
		switch id.op {
		case workers.OpCancel:
			changes = s.CanCancel
		case workers.OpAbsent, workers.OpPresent:
			changes = func(app, group, channel string) bool {
				return s.CanSetAbsent(app, group, channel, id.op == workers.OpAbsent)
			}
		}
		for _, channel := range channels {
			if changes(id.app, id.group, channel) {
				c.Channels = append(c.Channels, []byte(channel))
			}
		}
	})
	if len(c.Channels) == 0 {
		return nil
	}
	return l.commitWake(c)
}

// FollowWakeRules calls changed for each app whose rules differ from those of the previous call, until ctx ends. Initially, no app has any.
func (l *WorkerLog) FollowWakeRules(ctx context.Context, changed func(app string, before, after []workers.WakeRule)) {
	var known workers.WakeRules
	for {
		next := l.store.machine.wakeRulesChanged.wait()
		current := *l.store.machine.wakeRules.Load()
		for app, rules := range current {
			if !slices.EqualFunc(known[app], rules, workers.WakeRule.Equal) {
				changed(app, known[app], rules)
			}
		}
		for app, rules := range known {
			if current[app] == nil {
				changed(app, rules, nil)
			}
		}
		known = current
		select {
		case <-next:
		case <-ctx.Done():
			return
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
	if err != nil || !slices.Contains(batchedOps, c.Op) {
		return nil, fmt.Errorf("forwarded request for jobs: %w", ErrInvalid)
	}
	if err := l.Apply(ctx, *c); err != nil {
		return appendRefusal(nil, err), nil
	}
	return l.store.answerIndex(l.store.View()), nil
}
