package raftstore

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// mirror is the state of a Store with Config.Mirror. Such a store is never a Raft server. It copies members, placement and tables from
// the store of another node, and forwards its writes to the leader as a follower does. It has no events and no occupied set.
type mirror struct {
	installing sync.Mutex
	current    atomic.Pointer[image]
}

func newMirror() *mirror {
	m := &mirror{}
	m.current.Store(&image{tables: map[string]*table{}})
	return m
}

// Update copies what another store has beyond this one. ask must pass a request to that store's ServeMirror. With wait, the call
// blocks for a few seconds if there is nothing new.
//
// When it returns nil, the mirror is at least as new as the source was at the time of the call. Readers always see a state that the
// source had at one Raft index, and that index never decreases. Calls may overlap, and may use different sources.
func (m *Mirroring) Update(ctx context.Context, wait bool, ask func(ctx context.Context, request []byte) ([]byte, error)) error {
	next := m.store.mirror.current.Load()
	for more := true; more; wait = false {
		answer, err := ask(ctx, next.request(wait).append(nil))
		if err != nil {
			return err
		}
		page, err := decodeMirrorPage(answer)
		if err != nil {
			return fmt.Errorf("mirror page: %w", err)
		}
		next, more = next.with(page), page.more
	}
	m.install(next)
	return nil
}

// install makes an image visible to readers, unless the current one is newer.
func (m *Mirroring) install(fetched *image) {
	m.store.mirror.installing.Lock()
	defer m.store.mirror.installing.Unlock()
	was := m.store.mirror.current.Load()
	next := *was
	if fetched.index >= was.index {
		next = *fetched
		next.term, next.leader = was.term, was.leader
	}
	newLeader := fetched.supersedes(was.term, was.leader)
	if newLeader {
		next.term, next.leader = fetched.term, fetched.leader
	}
	m.store.mirror.current.Store(&next)

	n := notes{placement: next.version != was.version}
	for name, tb := range next.tables {
		n.tables = n.tables || was.tables[name] == nil || was.tables[name].version != tb.version
	}
	if next.index != was.index {
		state := newState()
		state.index, state.placement, state.tables.byName = next.index, next.placement, next.tables
		m.store.fsm.mu.Lock()
		m.store.fsm.state = state
		m.store.fsm.publish()
		m.store.fsm.mu.Unlock()
		m.store.onApplied(n)
	}
	if newLeader {
		nudge(m.store.leaderMoved)
	}
}
