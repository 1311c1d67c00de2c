package raftstore

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// mirrorWait is how long a source holds a request for which it has no changes.
const mirrorWait = 5 * time.Second

// mirrorSource serves the mirrors of gateway nodes.
type mirrorSource struct {
	changed  signal
	revision uint64 // sum of the versions of everything mirrored; owned by the FSM's goroutine
}

// mirrored reports whether mirrors receive a table.
func (c *Config) mirrored(table string) bool { return !slices.Contains(c.Unmirrored, table) }

// wakeMirrors wakes the waiting requests if the last batch changed something that they receive.
func (s *Store) wakeMirrors() {
	s.fsm.mu.Lock()
	revision := s.fsm.state.version
	for name, tb := range s.fsm.state.tables.byName {
		if s.config.mirrored(name) {
			revision += tb.version
		}
	}
	s.fsm.mu.Unlock()
	if revision != s.source.revision {
		s.source.revision = revision
		s.source.changed.fire()
	}
}

// ServeMirror answers a request of another store's UpdateMirror. The first request raises the feature level, and fails with an
// OlderError while a member does not support it.
func (s *Store) ServeMirror(ctx context.Context, request []byte) ([]byte, error) {
	r, err := decodeMirrorRequest(request)
	if err != nil {
		return nil, fmt.Errorf("mirror request: %w: %w", ErrInvalid, err)
	}
	if err := s.Require(ctx, "gateway nodes", Level3); err != nil {
		return nil, err
	}
	timeout := time.NewTimer(mirrorWait)
	defer timeout.Stop()
	for {
		changed := s.source.changed.wait()
		page := s.mirrorPage(r)
		if !r.wait || page.placement != nil || len(page.tables) > 0 || page.supersedes(r.term, r.leader) {
			return page.append(nil), nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			r.wait = false
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.ctx.Done():
			return nil, ErrClosed
		}
	}
}

// supersedes reports whether l names the leader of a later term, or corrects the leader of the same term. Term and leader are not
// read atomically, so a source can briefly pair a new term with the previous leader.
func (l leadership) supersedes(term uint64, leader string) bool {
	return l.leader != "" && (l.term > term || l.term == term && l.leader != leader)
}

// mirrorPage returns what this store has beyond a request.
func (s *Store) mirrorPage(r mirrorRequest) *mirrorPage {
	page := &mirrorPage{leadership: leadership{term: s.Term(), leader: s.Leader(), servers: s.Servers()}}
	var changed []frozenTable
	s.fsm.mu.Lock()
	state := s.fsm.state
	page.index = state.index
	if state.version > r.version {
		page.placement = new(state.placement)
	}
	for name, tb := range state.tables.byName {
		if tb.version > r.tables[name] && s.config.mirrored(name) {
			state.tables.frozen++
			changed = append(changed, tb.freeze(name))
		}
	}
	s.fsm.mu.Unlock()

	room := mirrorPageBytes
	for i := 0; i < len(changed) && !page.more; i++ {
		room = page.addTable(&changed[i], r.tables[changed[i].name], room)
	}
	return page
}
