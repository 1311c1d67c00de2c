package raftstore

import (
	"fmt"
	"sync"
	"time"

	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// signal wakes everybody who waits.
type signal struct {
	mu sync.Mutex
	ch chan struct{} // guarded by mu; nil while nobody waits
}

// wait returns a channel that the next fire closes. Look at what is waited for after calling it.
func (s *signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// onApplied runs on raft's FSM goroutine after each batch: it only counts and wakes others.
func (s *Store) onApplied(n notes) {
	s.calls.Committed(n.index)
	if n.jobs || len(n.sessions) > 0 { // a transition can assign or stop a job, and its workers and viewers wait on any node
		s.calls.Flush()
	}
	if n.servers {
		s.updateVoters()
	}
	s.witness.Saw(s.config.NodeID, n.index)
	s.advanced.fire()
	for _, session := range n.sessions {
		s.workers.assigned.of(session).fire()
	}
	s.stats.entries.Add(n.entries)
	s.stats.bytes.Add(n.bytes)
	if n.placement {
		s.placed.Raise()
		s.levels.changed.Raise()
	}
	if n.placement || n.servers {
		s.membersChanged.Raise()
	}
	if n.tables {
		s.tables.clock.saw(s.tables.clockMs(), time.Now())
		s.levels.applied()
		s.tables.applied.fire()
		s.tables.changed.Raise()
	}
	if n.placement || n.tables {
		s.mirroring.wake()
	}
	if n.restored {
		s.events.appended.fireAll()
	}
	if n.events > 0 {
		if observe := s.config.eventObserver; observe != nil {
			observe(s.Events())
		}
		s.events.applied.fire()
		s.events.appended.fire(n.apps)
		s.trimmer.consider()
	}
}

// watch tells users and the proposer what changed, and drops events that have become too old, until the store stops. known is the cluster id
// on the disk.
func (s *Store) watch(known string) {
	var aged <-chan time.Time
	if every := s.config.RetentionAge / fsm.AgeSlack; every > 0 {
		t := time.NewTicker(min(max(every, time.Second), time.Minute))
		defer t.Stop()
		aged = t.C
	}
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-aged: // maybe no event comes that would trim
			s.trimmer.aging.Store(true)
			s.trimmer.consider()
		case <-s.leaderMoved:
			if !s.IsLeader() {
				s.tables.clock.resigned()
			}
			s.updateVoters()
			s.newLeader.fire()
			s.channels.proposer.leaderChanged()
			s.mirroring.changed.fire()
			s.leaderChanged.Raise()
		case <-s.placed:
			known = s.remember(known, s.View().ClusterID)
			s.channels.proposer.placementChanged()
			s.changed.Raise()
		}
	}
}

// remember keeps the cluster id on the disk, so that it is known before the log is, and stops a node whose disk says
// otherwise.
func (s *Store) remember(known, id string) string {
	switch {
	case id == known || id == "":
	case known == "":
		s.disk.Set(disk.KeyCluster, []byte(id))
		return id
	default:
		s.fail(&FatalError{FatalCluster, fmt.Errorf("%s %w: its cluster ID is %s, but the partition log has %s", s.disk.File(), ErrWrongCluster, known, id)})
	}
	return known
}
