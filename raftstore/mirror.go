package raftstore

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"innkeeper/raftstore/internal/fsm"
)

// mirror is the state of a Store with Config.Mirror. Such a store is never a Raft server. It copies members, placement and tables from
// the store of another node, and forwards its writes to the leader as a follower does. It has no events and no occupied set.
type mirror struct {
	installing sync.Mutex
	current    atomic.Pointer[fsm.Image]
}

func newMirror() *mirror {
	m := &mirror{}
	m.current.Store(fsm.NewImage())
	return m
}

// ErrMirrorLost is returned by Update if the store must be replaced.
var ErrMirrorLost = fsm.ErrMirrorLost

// Update copies what another store has beyond this one. ask must pass a request to that store's Serve. With wait, the call
// blocks for a few seconds if there is nothing new.
//
// When it returns nil, the mirror is at least as new as the source was at the time of the call. Readers always see a state that the
// source had at one Raft index, and that index never decreases. Calls may overlap, and may use different sources.
func (m *Mirroring) Update(ctx context.Context, wait bool, ask func(ctx context.Context, request []byte) ([]byte, error)) error {
	next := m.store.mirror.current.Load()
	for origin, more := next, true; more; wait = false {
		answer, err := ask(ctx, origin.AppendOrigin(next.Request(wait)))
		if err != nil {
			return err
		}
		if next, more, err = next.Update(answer); err != nil {
			return fmt.Errorf("mirror page: %w", err)
		}
	}
	m.install(next)
	return nil
}

// install makes an image visible to readers, unless the current one is newer.
func (m *Mirroring) install(fetched *fsm.Image) {
	s := m.store
	s.mirror.installing.Lock()
	defer s.mirror.installing.Unlock()
	next, changes := s.mirror.current.Load().Merge(fetched)
	s.mirror.current.Store(next)
	if changes.Index {
		s.machine.replace(next.State())
		s.onApplied(notes{placement: changes.Placement, tables: changes.Tables})
	}
	if changes.Leader {
		s.leaderMoved.Raise()
	}
}
