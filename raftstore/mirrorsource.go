package raftstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"innkeeper/raftstore/internal/fsm"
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
	revision := locked(m.store, func(s *fsm.State) uint64 { return s.MirrorRevision(m.store.config.mirrored) })
	if revision != m.revision {
		m.revision = revision
		m.changed.fire()
	}
}

// Serve answers a request of another store's Update.
func (m *Mirroring) Serve(ctx context.Context, request []byte) ([]byte, error) {
	r, err := fsm.DecodeMirrorRequest(request)
	if err != nil {
		return nil, fmt.Errorf("mirror request: %w: %w", ErrInvalid, err)
	}
	timeout := time.NewTimer(mirrorWait)
	defer timeout.Stop()
	for current := false; ; {
		changed := m.changed.wait()
		leadership := fsm.Leadership{Term: m.store.Term(), Leader: m.store.Leader(), Servers: m.store.membership.Servers()}
		answer := locked(m.store, func(s *fsm.State) fsm.MirrorAnswer {
			return s.AnswerMirror(r, leadership, m.store.config.mirrored)
		})
		switch {
		case answer.Diverged && current:
			return []byte(fsm.MirrorLost), nil
		case answer.Diverged:
			if err := m.store.ReadIndex(ctx); err != nil {
				return nil, err
			}
			current = true
			continue
		case !r.Wait || !answer.Empty():
			return answer.Encode(), nil
		}
		select {
		case <-changed:
		case <-timeout.C:
			r.Wait = false
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-m.store.ctx.Done():
			return nil, ErrClosed
		}
	}
}
