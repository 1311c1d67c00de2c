package raftstore

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// mirrorWait is how long a source holds a request for which it has no changes.
const mirrorWait = 5 * time.Second

// Mirroring copies members, placement and tables from full nodes to gateway nodes.
type Mirroring struct {
	store    *Store
	changed  signal
	revision uint64 // sum of the versions of everything mirrored; owned by the FSM's goroutine
}

// mirrored reports whether mirrors receive a table.
func (c *Config) mirrored(table string) bool { return !slices.Contains(c.Unmirrored, table) }

// wake wakes the waiting requests if the last batch changed something that they receive.
func (m *Mirroring) wake() {
	m.store.fsm.mu.Lock()
	revision := m.store.fsm.state.version
	for name, tb := range m.store.fsm.state.tables.byName {
		if m.store.config.mirrored(name) {
			revision += tb.version
		}
	}
	m.store.fsm.mu.Unlock()
	if revision != m.revision {
		m.revision = revision
		m.changed.fire()
	}
}

// Serve answers a request of another store's UpdateMirror. The first request raises the feature level, and fails with an
// OlderError while a member does not support it.
func (m *Mirroring) Serve(ctx context.Context, request []byte) ([]byte, error) {
	r, err := decodeMirrorRequest(request)
	if err != nil {
		return nil, fmt.Errorf("mirror request: %w: %w", ErrInvalid, err)
	}
	if err := m.store.levels.Require(ctx, "gateway nodes", Level3); err != nil {
		return nil, err
	}
	timeout := time.NewTimer(mirrorWait)
	defer timeout.Stop()
	for {
		changed := m.changed.wait()
		page := m.page(r)
		if !r.wait || page.placement != nil || len(page.tables) > 0 || page.supersedes(r.term, r.leader) {
			return page.append(nil), nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			r.wait = false
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-m.store.ctx.Done():
			return nil, ErrClosed
		}
	}
}

// supersedes reports whether l names the leader of a later term, or corrects the leader of the same term. Term and leader are not
// read atomically, so a source can briefly pair a new term with the previous leader.
func (l leadership) supersedes(term uint64, leader string) bool {
	return l.leader != "" && (l.term > term || l.term == term && l.leader != leader)
}

// page returns what this store has beyond a request.
func (m *Mirroring) page(r mirrorRequest) *mirrorPage {
	page := &mirrorPage{leadership: leadership{term: m.store.Term(), leader: m.store.Leader(), servers: m.store.membership.Servers()}}
	var changed []frozenTable
	m.store.fsm.mu.Lock()
	state := m.store.fsm.state
	page.index = state.index
	if state.version > r.version {
		page.placement = new(state.placement)
	}
	for name, tb := range state.tables.byName {
		if tb.version > r.tables[name] && m.store.config.mirrored(name) {
			state.tables.frozen++
			changed = append(changed, tb.freeze(name))
		}
	}
	m.store.fsm.mu.Unlock()

	room := mirrorPageBytes
	for i := 0; i < len(changed) && !page.more; i++ {
		room = page.addTable(&changed[i], r.tables[changed[i].name], room)
	}
	return page
}
