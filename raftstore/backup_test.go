package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/channel/event"
	"innkeeper/cluster/ring"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// livedState returns the state after the golden commands of package fsm.
func livedState(t testing.TB) *fsm.State {
	s := fsm.New()
	for _, name := range []string{"noop", "init", "membership", "records", "cursor-ensure", "cursor-set", "cursor-drop", "trim"} {
		_, _, err := s.Apply(readHex(t, filepath.Join("internal", "fsm", "testdata", "commands", name+".hex")))
		must(t, err)
	}
	s.SetIndex(70)
	return s
}

func backupOf(t testing.TB, s *fsm.State) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := writeBackup(&b, describe(s, 1_700_000_000_000), s.Snapshot(), nil); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func TestGoldenBackup(t *testing.T) {
	b := golden(t, "backup", backupOf(t, livedState(t)))
	info, s, err := parseBackup(bytes.NewReader(b), nil)
	if want := (BackupInfo{"0123456789abcdefghij", 5, 70, 1_700_000_000_000, 1, 1}); err != nil || info != want || s.Events().LastSeq() != 5 {
		t.Errorf("got %+v, %v, want %+v", info, err, want)
	}
}

// TestDamagedBackupIsRefused: a backup is taken whole or not at all, and nothing is left where it was to go.
func TestDamagedBackupIsRefused(t *testing.T) {
	whole := backupOf(t, livedState(t))
	for i := range whole {
		damaged := bytes.Clone(whole)
		damaged[i] ^= 0x41
		if _, _, err := parseBackup(bytes.NewReader(damaged), nil); err == nil {
			t.Fatalf("byte %d damaged and not noticed", i)
		}
		if _, _, err := parseBackup(bytes.NewReader(whole[:i]), nil); err == nil {
			t.Fatalf("cut to %d bytes and not noticed", i)
		}
	}
	if _, _, err := parseBackup(bytes.NewReader(append(bytes.Clone(whole), 0)), nil); err == nil {
		t.Error("one byte too many and not noticed")
	}
	file, dir := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "data")
	if err := os.WriteFile(file, whole[:len(whole)-1], 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Restore(file, dir, Additions{}); !isBackupError(err) {
		t.Errorf("got %v, want a BackupError", err)
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory is there: %v", err)
	}
}

func isBackupError(err error) bool { _, ok := errors.AsType[*BackupError](err); return ok }

// A node that is opened without a majority has its last snapshot, and of the entries behind it cannot tell which were
// committed. With a majority its backup has them.
func TestBackupOfWhoWasOpenedAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(c *Config) { c.SnapshotEntries, c.TrailingEntries, c.SnapshotInterval = 30, 10, time.Second })
		defer func() { c.close() }()
		c.own(func(uint32) string { return "n1" })
		var p proposals
		for i := range 100 {
			p.propose(c.stores["n1"], event.Occupied, fmt.Sprint("chan-", i))
			p.wait(t)
		}
		time.Sleep(10 * time.Second) // for the snapshots
		for i := range 5 {
			p.propose(c.stores["n1"], event.Occupied, fmt.Sprint("late-", i))
		}
		p.wait(t)
		c.sync()
		for _, id := range slices.Sorted(maps.Keys(c.stores)) {
			c.kill(id)
		}
		seq := func() uint64 {
			var b bytes.Buffer
			info, err := c.stores["n1"].Backup(&b)
			if err != nil {
				t.Fatal(err)
			}
			return info.LastSeq
		}
		c.open("n1")
		time.Sleep(time.Minute)
		if got := seq(); got == 0 || got > 100 {
			t.Errorf("opened alone its backup goes to %d, want one that a snapshot has", got)
		}
		c.open("n0")
		_, leader := c.leader()
		if err := leader.Events().WaitApplied(context.Background(), 105); err != nil {
			t.Fatal(err)
		}
		c.sync()
		if got := seq(); got != 105 {
			t.Errorf("with a majority its backup goes to %d, want 105", got)
		}
	})
}

// TestInterruptedRestore: no node starts on what a restore has left that was killed, or is running, and the next restore replaces it.
func TestInterruptedRestore(t *testing.T) {
	file, dir, killed := filepath.Join(t.TempDir(), "backup"), t.TempDir(), t.TempDir()
	if err := os.WriteFile(file, backupOf(t, livedState(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	files := func(tmp string) error { return os.WriteFile(filepath.Join(tmp, "messages"), nil, 0o600) }
	if _, err := Restore(file, dir, Additions{Files: func(tmp string) error {
		if _, err := OpenDir(dir); !errors.Is(err, ErrRestoring) {
			t.Errorf("a node starts meanwhile: %v", err)
		}
		if _, err := Restore(file, dir, Additions{}); !errors.Is(err, ErrInUse) {
			t.Errorf("another restore: %v", err)
		}
		late := func(_, _ string) (*fsm.State, uint64, error) { return livedState(t), 1, nil } // another restore that found the directory empty, as this one did
		if err := disk.Restore(dir, late); !errors.Is(err, ErrInUse) {
			t.Errorf("another restore that began at the same time: %v", err)
		}
		return errors.Join(files(tmp), os.CopyFS(filepath.Join(killed, restoring), os.DirFS(tmp)))
	}}); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenDir(killed); !errors.Is(err, ErrRestoring) {
		t.Errorf("a node starts after a kill: %v", err)
	}
	if _, err := Restore(file, killed, Additions{Files: files}); err != nil {
		t.Errorf("again: %v", err)
	}
	for _, dir := range []string{dir, killed} {
		if _, err := os.Stat(filepath.Join(dir, "messages")); err != nil {
			t.Error(err)
		}
		disk, err := OpenDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		disk.Close()
	}
	failed := errors.New("damaged")
	empty := t.TempDir()
	if _, err := Restore(file, empty, Additions{Files: func(string) error { return failed }}); !errors.Is(err, failed) {
		t.Errorf("got %v", err)
	}
	if left, err := os.ReadDir(empty); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
}

// TestRestoredLogContinuesTerms: rows that name terms of the old cluster's leaders are older than those of the new one's.
func TestRestoredLogContinuesTerms(t *testing.T) {
	file, dir := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	must(t, os.WriteFile(file, backupOf(t, livedState(t)), 0o600))
	_, err := Restore(file, dir, Additions{Term: func(rows func(string) []Row) uint64 {
		if len(rows("no such table")) != 0 {
			t.Error("a table that is not there has rows")
		}
		return 41
	}})
	must(t, err)
	disk, err := OpenDir(dir)
	must(t, err)
	defer disk.Close()
	s := startSession(t, disk)
	defer s.Close()
	term, err := s.GetUint64([]byte("CurrentTerm"))
	must(t, err)
	snapshots, err := s.List()
	must(t, err)
	if term != 41 || len(snapshots) != 1 || snapshots[0].Term != 41 {
		t.Errorf("the node begins in term %d with %d snapshots, want term 41 and one snapshot of it", term, len(snapshots))
	}
}

func TestRestoreRefusesADirInUse(t *testing.T) {
	file, dir := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	if err := os.WriteFile(file, backupOf(t, livedState(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "x"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Restore(file, dir, Additions{}); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("got %v", err)
	}
}

// TestBackupAndRestore backs up a cluster of three that goes on meanwhile, and starts a node on what was restored.
func TestBackupAndRestore(t *testing.T) {
	file, dir := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "data")
	var want []Event
	var epochs []ring.Slot
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3, nil)
		defer c.close()
		leader, s := c.leader()
		c.own(func(uint32) string { return leader })
		ctx := context.Background()
		var p proposals
		for i := range 20 {
			p.propose(s, event.Occupied, fmt.Sprint("chan-", i))
		}
		p.wait(t)
		if _, err := s.Events().EnsureCursor(ctx, "hook"); err != nil {
			t.Fatal(err)
		}
		if err := s.Events().SetCursor(ctx, "hook", 7); err != nil {
			t.Fatal(err)
		}
		for _, other := range c.stores {
			if other != s {
				s = other
			}
		}
		if err := s.ReadIndex(ctx); err != nil {
			t.Fatal(err)
		}
		f, err := os.Create(file)
		if err != nil {
			t.Fatal(err)
		}
		info, err := s.Backup(f)
		if err = errors.Join(err, f.Close()); err != nil || info.LastSeq != 20 || info.Occupied != 20 || info.ClusterID != s.View().ClusterID {
			t.Errorf("got %+v, %v", info, err)
		}
		_, _, want, _ = s.Events().ReadShared(0, 0)
		epochs = s.View().Table.Slots
	})
	r, err := Restore(file, dir, Additions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Restore(file, dir, Additions{}); !errors.Is(err, ErrNotEmpty) {
		t.Errorf("once more: got %v", err)
	}
	disk, err := OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	if disk.NodeID() != r.NodeID || disk.ClusterID() != r.ClusterID || r.ClusterID == r.Backup.ClusterID {
		t.Errorf("node %s of cluster %s, restored %+v", disk.NodeID(), disk.ClusterID(), r)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Open(Config{Disk: disk, Listener: l,
		Dial: func(context.Context, string) (net.Conn, error) { return nil, errors.New("nobody") }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := s.ReadIndex(ctx); err != nil {
		t.Fatal(err)
	}
	v := s.View()
	if v.ClusterID != r.ClusterID || len(v.Members) != 1 || v.Members[0].Node != r.NodeID || v.Members[0].State != Dead {
		t.Errorf("view is %+v", v)
	}
	for i, slot := range v.Table.Slots {
		if slot != (ring.Slot{Epoch: epochs[i].Epoch}) {
			t.Errorf("partition %d is %+v, was %+v", i, slot, epochs[i])
		}
	}
	change := MembershipChange{IfVersion: v.Table.Version}
	for i := range v.Table.Slots {
		change.Slots = append(change.Slots, SlotChange{Part: uint32(i), Owner: r.NodeID})
	}
	if err := s.Membership().Commit(ctx, change); err != nil {
		t.Fatal(err)
	}
	part := ring.Partition(ring.Hash("app", "chan-3"), len(v.Table.Slots))
	done := make(chan error, 1)
	s.Channels().Propose(part, s.View().Table.Slots[part].Epoch, event.Transition{Kind: event.Vacated, App: "app", Name: "chan-3", TimeMs: 5}, func(err error) { done <- err })
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	_, last, got, err := s.Events().ReadShared(0, 0)
	if err != nil || last != 21 || fmt.Sprint(got[:20]) != fmt.Sprint(want) {
		t.Errorf("events to %d (%v) are %v, were %v", last, err, got, want)
	}
	if e := got[20]; e.ID != r.ClusterID[:8]+"-21" || want[e.Ends-1].Channel != "chan-3" {
		t.Errorf("the new event is %+v", e)
	}
	if s.Events().Cursors()["hook"] != 7 {
		t.Errorf("cursors are %v", s.Events().Cursors())
	}
}
