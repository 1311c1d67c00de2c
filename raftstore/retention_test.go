package raftstore

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/event"
)

// foldedEvents returns the gap after a seq, and up to limit of the events that remain of it.
func foldedEvents(s *Store, after uint64, limit int) (Gap, []Event) {
	floor, _, events := s.Events().Read(AllApps, after, limit)
	return s.Events().Gap(after+1, floor), slices.DeleteFunc(events, func(e Event) bool { return e.Seq > floor })
}

// keptAfter returns the seq after which the log has every event, in a backlog or in the shared log.
func keptAfter(s *Store) uint64 {
	floor, _, _ := s.Events().Read(AllApps, 0, 1)
	return floor
}

// TestRetentionMax: a leader gives events up when there are more than are kept at most, and not before.
func TestRetentionMax(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.Retention, cfg.RetentionMax = 100, 400 })
		defer func() { c.close() }()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		ctx := context.Background()
		if _, err := s.Events().EnsureCursor(ctx, "hook"); err != nil {
			t.Fatal(err)
		}
		var p proposals
		churn := func(from, to int) {
			for i := from; i < to; i++ {
				p.propose(s, event.Occupied, fmt.Sprint("chan-", i))
				p.propose(s, event.Vacated, fmt.Sprint("chan-", i))
			}
			p.wait(t)
			synctest.Wait()
		}
		churn(0, 200)
		if st := s.Stats(); keptAfter(s) != 0 || st.LastEvent != 400 {
			t.Errorf("while not too many: events %d to %d, %d folded", keptAfter(s)+1, st.LastEvent, st.Folded)
		}
		churn(200, 600)
		for id, other := range c.stores {
			for other.Stats().AppliedIndex < s.Stats().LastIndex {
				time.Sleep(time.Millisecond)
			}
			st := other.Stats()
			if kept := st.LastEvent - keptAfter(other); st.LastEvent != 1200 || kept > 400 || kept < 375 || st.Folded == 0 {
				t.Errorf("%s: events %d to %d, %d folded", id, keptAfter(other)+1, st.LastEvent, st.Folded)
			}
		}
		gap, events := foldedEvents(s, 0, 10)
		if gap.From != 1 || gap.To != keptAfter(s) || len(events) != 10 || events[9].Seq != 10 {
			t.Errorf("gap %+v, %d events", gap, len(events))
		}
		if err := s.Events().SetCursor(ctx, "hook", gap.To); err != nil {
			t.Fatal(err)
		}
		if st := s.Stats(); uint64(st.Folded) != st.FirstEvent-1-gap.To {
			t.Errorf("%d events are kept for the backlog from %d to %d", st.Folded, gap.To+1, st.FirstEvent-1)
		}
	})
}
