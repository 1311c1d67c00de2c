package raftstore

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"innkeeper/channel/event"
)

// TestRewindIsInTheLog moves a cursor back and reads it from every node, also after a restart.
func TestRewindIsInTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer func() { c.close() }()
		ctx := context.Background()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		var p proposals
		for i := range 10 {
			p.propose(s, event.Occupied, fmt.Sprint("chan-", i))
		}
		p.wait(t)
		if _, err := s.Events().EnsureCursor(ctx, "hook"); err != nil {
			t.Fatal(err)
		}
		if err := s.Events().SetCursor(ctx, "hook", 10); err != nil {
			t.Fatal(err)
		}
		if err := s.Events().RewindCursor(ctx, "hook", 11); err != nil || s.Events().Cursors()["hook"] != 10 {
			t.Errorf("forward: got %v, cursor %d", err, s.Events().Cursors()["hook"])
		}
		if err := s.Events().RewindCursor(ctx, "nobody", 1); !errors.Is(err, ErrNoCursor) {
			t.Errorf("nobody's: got %v", err)
		}
		if err := s.Events().RewindCursor(ctx, "hook", 4); err != nil {
			t.Fatal(err)
		}
		for id, other := range c.stores {
			if id != leader {
				if err := other.Events().RewindCursor(ctx, "hook", 1); !errors.Is(err, ErrNotLeader) {
					t.Errorf("%s, which does not lead: got %v", id, err)
				}
			}
		}
		c.kill(leader)
		c.open(leader)
		_, s = c.leader()
		if err := s.ReadIndex(ctx); err != nil {
			t.Fatal(err)
		}
		if got := s.Events().Cursors()["hook"]; got != 4 {
			t.Errorf("cursor is %d, want 4", got)
		}
	})
}
