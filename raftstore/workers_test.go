package raftstore

import (
	"bytes"
	"path/filepath"
	"testing"

	"innkeeper/raftstore/workers"
)

// TestGoldenWorkers pins the layouts, and shows that an assignment shares the entry of its event and is part of snapshots and backups.
func TestGoldenWorkers(t *testing.T) {
	s := newState()
	mustApply(t, s, clusterInit{"0123456789", 1}.append(nil))
	transition := func(kind Kind, name string) {
		mustApply(t, s, memberEntry(s, Transition{Kind: kind, App: "app", Name: name, TimeMs: 1_700_000_000_000}))
	}
	transition(Occupied, "feed:früh")
	for _, c := range []workers.Command{{Op: workers.OpCreate, Prefix: "feed:"}, {Op: workers.OpJoin, Worker: "w", Capacity: 2, LeaseMs: 8000}} {
		c.App, c.Group, c.TimeMs = "app", "g", 1_700_000_001_000
		mustApply(t, s, golden(t, filepath.Join("commands", "workers-"+string(c.Op)), c.Append(cmdWorkers.head(nil))))
	}
	for _, name := range []string{"feed:b", "feed:c", "other"} {
		transition(Occupied, name)
	}
	transition(Vacated, "feed:b")
	b := golden(t, "snapshot-workers", snapshotBytes(t, s))
	_, r, err := parseBackup(bytes.NewReader(backupOf(t, s)), readState)
	if err != nil || !bytes.Equal(snapshotBytes(t, r), b) {
		t.Fatalf("the backup does not read back: %v", err)
	}
	d, _ := r.workers.Details("app", "g", "feed:früh", 0)
	if d.Assigned != 1 || d.Waiting != 1 || d.Workers != 1 {
		t.Fatalf("got %+v", d)
	}

	log, token, epoch := WorkerLog{&Store{fsm: &fsm{state: r}}}, d.Channels[0].Token, r.slots[0].Epoch
	if log.CheckFence("app", "feed:früh", epoch, token) != workers.Valid || log.CheckFence("app", "feed:früh", epoch+1, token) != workers.Unknown {
		t.Error("violation of G13: a token must be valid for the owner of the current epoch, and for no other")
	}
	r.reincarnate("node")
	if g, _ := r.workers.Group("app", "g"); g.Waiting != 2 || g.Workers != 0 || r.workers.Check(token+1000) != workers.Ended {
		t.Errorf("a restored cluster has %+v, or does not refuse the tokens from after the backup", g)
	}
}
