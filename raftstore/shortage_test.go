package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"innkeeper/channel/event"
)

// withoutDescriptors runs fn while this process cannot open any file.
func withoutDescriptors(t *testing.T, fn func()) {
	t.Helper()
	var was syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &was))
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 0, Max: was.Max}))
	defer func() { must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &was)) }()
	fn()
}

// TestSnapshotsWithoutDescriptors: a snapshot that cannot open its files does not end the node, neither when it begins nor when
// it is finished. The next one succeeds, and nothing of the failed ones is left.
func TestSnapshotsWithoutDescriptors(t *testing.T) {
	dir := t.TempDir()

	disk, err := OpenDir(dir)
	must(t, err)
	killed := filepath.Join(dir, snapshotDir, "1-1-1.tmp") // of a process that was killed
	must(t, os.MkdirAll(killed, 0o755))
	s := openOne(t, disk, testPartitions)
	var p proposals
	propose := func(name string) {
		t.Helper()
		p.propose(s, event.Occupied, name)
		p.wait(t)
	}
	propose("before")
	withoutDescriptors(t, func() {
		if err := s.raft.Snapshot().Error(); err == nil || !strings.Contains(err.Error(), syscall.EMFILE.Error()) {
			t.Errorf("a snapshot that cannot open files: %v", err)
		}
		propose("meanwhile")
	})
	var sink raft.SnapshotSink
	sink, err = s.disk.Create(1, 2, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	withoutDescriptors(t, func() {
		if err := sink.Close(); !errors.Is(err, syscall.EMFILE) {
			t.Errorf("a snapshot that cannot be finished: %v", err)
		}
	})
	must(t, s.failure())
	propose("after")
	must(t, s.raft.Snapshot().Error())
	must(t, s.Close())

	entries, err := os.ReadDir(filepath.Join(dir, snapshotDir))
	must(t, err)
	if len(entries) != 1 || strings.HasSuffix(entries[0].Name(), ".tmp") {
		t.Errorf("snapshots: %v", entries)
	}
	disk, err = OpenDir(dir)
	must(t, err)
	s = openOne(t, disk, testPartitions)
	if n := s.Stats().Occupied; n != 3 {
		t.Errorf("%d channels are occupied after a restart, want 3", n)
	}
	must(t, s.Close())
}
