package fsm

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"innkeeper/channel/event"
	"innkeeper/raftstore/workers"
)

func occupyAnother(t *testing.T, s *State) {
	mustApply(t, s, memberEntry(s, event.Transition{Kind: event.Occupied, App: "app", Name: fmt.Sprint(s.events.LastSeq()), TimeMs: 1_700_000_000_000}))
}

func TestGoldenTimelines(t *testing.T) {
	s := New()
	mustApply(t, s, EncodeInit("0123456789", 1))
	occupyAnother(t, s)
	s.StartNewCluster("restored-once", "node", nil, 1_700_000_000_000)
	if s.timelines != nil {
		t.Error("a restore has made the snapshot unreadable below level 7")
	}
	occupyAnother(t, s)
	mustApply(t, s, appendWorkers(cmdWorkers, workers.Command{Op: workers.OpCreate, App: "app", Group: "g", TimeMs: 1_700_000_000_000}))
	mustApply(t, s, golden(t, filepath.Join("commands", "timeline"), EncodeTimeline("aaaaaaaa", 1_700_000_001_000)))
	occupyAnother(t, s)
	s.StartNewCluster("bbbbbbbbbb", "node", nil, 1_700_000_002_000)
	occupyAnother(t, s)

	r := reloaded(t, s)
	if !bytes.Equal(golden(t, "snapshot-timelines", snapshotBytes(t, s)), snapshotBytes(t, r)) {
		t.Error("the snapshot does not read back")
	}
	for i, want := range []string{"01234567-1", "restored-2", "aaaaaaaa-3", "bbbbbbbb-4"} {
		if got := r.eventIDs().of(uint64(i + 1)); got != want {
			t.Errorf("an event has the ID %s, want %s", got, want)
		}
	}
	if r.workers.Lost(1_700_000_000_000_000) || !r.workers.Lost(1_700_000_000_000_001) {
		t.Error("the skipped cursors do not begin after the last number that was issued")
	}
}

func TestTimelinesAreBounded(t *testing.T) {
	s := New()
	mustApply(t, s, EncodeInit("first", 1))
	for i := range keptTimelines + 100 {
		mustApply(t, s, EncodeTimeline(fmt.Sprint("t", i), 1))
		occupyAnother(t, s)
	}
	s.StartNewCluster("restored", "node", nil, 1)
	for i := range 200 { // a crash loop
		mustApply(t, s, EncodeTimeline(fmt.Sprint("e", i), 1))
	}
	if all := s.Timelines(); all.Of(1) != "t0" || !all.Includes("restored", 1) || all.Includes("e0", 1) {
		t.Errorf("the timelines are %v … %v", all[:2], all[len(all)-20:])
	}
	mustApply(t, s, appendTrim(nil, 500))
	mustApply(t, s, EncodeTimeline("last", 1))
	if all := s.Timelines(); len(all) != keptTimelines+1 || all.Of(501) != "t500" {
		t.Errorf("there are %d timelines, and event 501 is in %s", len(all), all.Of(501))
	}
}
