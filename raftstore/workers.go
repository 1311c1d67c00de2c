package raftstore

import (
	"context"
	"iter"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
	"innkeeper/raftstore/workers"
)

// sessionSignals wakes the requests that wait for a change of a worker's assignments. Sessions share signals, so wake-ups can be spurious.
type sessionSignals [251]signal

func (s *sessionSignals) of(session uint64) *signal { return &s[session%uint64(len(s))] }

// occupiedOf implements workers.Occupied.
func (s *state) occupiedOf(app string) iter.Seq2[[]byte, int64] {
	return func(yield func([]byte, int64) bool) {
		s.setView(event.Occupied, app).after(key{}, func(e entry) bool { return yield(e.name, e.sinceMs) })
	}
}

// WorkerLog is the part of a Store that holds worker groups. The store of a gateway node has none.
type WorkerLog struct {
	store    *Store
	assigned sessionSignals
}

// Read calls f with the state as applied on this node. It blocks the state machine meanwhile, so f must be brief.
func (l *WorkerLog) Read(f func(*workers.State)) {
	l.store.fsm.mu.Lock()
	defer l.store.fsm.mu.Unlock()
	f(&l.store.fsm.state.workers)
}

// Changed returns a channel that is closed when the session's assignments may have changed. Call Read afterwards.
func (l *WorkerLog) Changed(session uint64) <-chan struct{} { return l.assigned.of(session).wait() }

// Apply commits a command with the current time, and returns when it is applied. Only the leader can.
func (l *WorkerLog) Apply(ctx context.Context, c workers.Command) error {
	c.TimeMs = l.store.config.Clock.Now().UnixMilli()
	cmd, err := l.commandFor(&c)
	if err == nil {
		_, err = l.store.apply(ctx, c.Append(cmd.head(nil)))
	}
	return err
}

// commandFor raises the feature level only for a command that gains from it, so a cluster with healthy workers can still be rolled back.
func (l *WorkerLog) commandFor(c *workers.Command) (command, error) {
	if l.store.levels.InForce() < sinceLevel[cmdWorkers5] && !c.WantsLevel5() {
		return cmdWorkers, nil
	}
	err := l.store.levels.Understood("final runs", sinceLevel[cmdWorkers5])
	if err != nil && !c.FinalRun {
		return cmdWorkers, nil
	}
	return cmdWorkers5, err
}

// Jobs describes a channel in each of its groups, as far as this node has applied the log.
func (l *WorkerLog) Jobs(app, channel string) (jobs []workers.Job) {
	l.Read(func(s *workers.State) { jobs = s.Jobs(app, channel) })
	return jobs
}

// Health describes all groups for the cluster's status.
func (l *WorkerLog) Health() (list []workers.Health) {
	l.Read(func(s *workers.State) { list = s.Health(l.store.config.Clock.Now().UnixMilli()) })
	return list
}

// Supported returns an error that names the nodes that must be upgraded before worker groups can be used.
func (l *WorkerLog) Supported() error {
	return l.store.levels.Understood("worker groups", sinceLevel[cmdWorkers])
}

// Confirm returns nil if a quorum confirms that this node leads. Unlike Store.Verify, it takes no priority from the leases of nodes.
func (l *WorkerLog) Confirm(ctx context.Context) error {
	return l.store.await(ctx, func() error { return l.store.raft.VerifyLeader().Error() })
}

// CheckFence returns the validity of a fencing token for the owner of a channel. It returns Unknown unless this node's state has the
// owner's epoch. Successive owners therefore judge by successive parts of the log, and never accept a lower token after a higher one.
func (l *WorkerLog) CheckFence(app, name string, epoch, token uint64) workers.Validity {
	hash := ring.Hash(app, name)
	l.store.fsm.mu.Lock()
	defer l.store.fsm.mu.Unlock()
	s := l.store.fsm.state
	if len(s.slots) == 0 || s.slots[ring.Partition(hash, len(s.slots))].Epoch != epoch {
		return workers.Unknown
	}
	return s.workers.Check(token)
}

// ReadIndex is Store.ReadIndex.
func (l *WorkerLog) ReadIndex(ctx context.Context) error { return l.store.ReadIndex(ctx) }

// IsLeader is Store.IsLeader.
func (l *WorkerLog) IsLeader() bool { return l.store.IsLeader() }

// Leader is Store.Leader.
func (l *WorkerLog) Leader() string { return l.store.Leader() }

// Term is Store.Term.
func (l *WorkerLog) Term() uint64 { return l.store.Term() }
