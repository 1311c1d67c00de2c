package raftstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"innkeeper/channel/event"
	"innkeeper/raftstore/internal/disk"
	"innkeeper/raftstore/internal/fsm"
)

// The names of a data directory's files and of Raft's key for the term. Released versions depend on them.
const (
	logFile           = "log.db"
	journalFile       = "log.wal"
	nodeFile          = "node.id"
	manifestFile      = "manifest"
	replacedDir       = "raft.old"
	restoring         = "restoring.tmp"
	snapshotDir       = "snapshots"
	snapshotStateFile = "state.bin"
	snapshotMetaFile  = "meta.json"
	keyCurrentTerm    = "CurrentTerm"
)

func startSession(t *testing.T, d Disk) disk.Session {
	t.Helper()
	s, err := d.storage().Start()
	must(t, err)
	return s
}

// setStable changes the stable store of a stopped node.
func setStable(t *testing.T, d Disk, key, value []byte) {
	t.Helper()
	s := startSession(t, d)
	must(t, errors.Join(s.Set(key, value), s.Close()))
}

// storeSnapshot gives a stopped node a snapshot of term 1.
func storeSnapshot(t *testing.T, d Disk, state *fsm.State) {
	t.Helper()
	s := startSession(t, d)
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(d.NodeID()), Address: "x"}}}
	_, transport := raft.NewInmemTransport("")
	sink, err := s.Create(1, state.Index(), 1, alone, state.Index(), transport)
	must(t, err)
	must(t, errors.Join(state.Snapshot().Encode(sink, nil), sink.Close(), s.Close()))
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestRealDisk commits 20,000 transitions with fsync, closes, and finds them again; then finds itself refused as a
// node of another cluster.
func TestRealDisk(t *testing.T) {
	dir := t.TempDir()
	disk, err := OpenDir(dir)
	must(t, err)
	s := openOne(t, disk, testPartitions)
	var p proposals
	for i := range 10_000 {
		name := fmt.Sprint("chan-", i)
		p.propose(s, event.Occupied, name)
		p.propose(s, event.Vacated, name)
	}
	p.wait(t)
	_, _, before, err := s.Events().ReadShared(0, 1<<30)
	must(t, err)
	if len(before) != 20_000 {
		t.Fatalf("%d events, want 20000", len(before))
	}
	if n := len(checkEvents(t, before)); n != 0 {
		t.Fatalf("%d channels are occupied", n)
	}
	if st := s.Stats(); st.Fsyncs == 0 || st.Entries == 0 || st.Commits.Count == 0 || st.LastEvent != 20_000 || st.Pending != 0 {
		t.Errorf("stats are %+v", st)
	}
	must(t, s.Close())

	disk, err = OpenDir(dir)
	must(t, err)
	if got := disk.ClusterID(); got != "bench-cluster" {
		t.Errorf("cluster id on the disk is %q", got)
	}
	s = openOne(t, disk, testPartitions)
	_, _, after, err := s.Events().ReadShared(0, 1<<30)
	must(t, err)
	if !slices.Equal(before, after) {
		t.Fatal("other events after reopening")
	}
	must(t, s.Close())

	l := newTestNet()
	_, err = Open(Config{Disk: disk, Listener: l.listen("x"), Dial: l.dialer("x"), ClusterID: "another"})
	if !errors.Is(err, ErrWrongCluster) || !strings.Contains(err.Error(), "bench-cluster") {
		t.Fatalf("got %v, want ErrWrongCluster", err)
	}
	must(t, disk.Close())
}

// TestLostEntriesAreAnError loses the first entries, with no snapshot that covers them: raft would panic.
func TestLostEntriesAreAnError(t *testing.T) {
	dir := t.TempDir()
	disk, err := OpenDir(dir)
	must(t, err)
	s := openOne(t, disk, testPartitions)
	must(t, s.Close())
	sess := startSession(t, disk)
	must(t, sess.DeleteRange(1, 2))
	must(t, sess.Close())
	l := newTestNet()
	_, err = Open(Config{Disk: disk, Listener: l.listen("x"), Dial: l.dialer("x")})
	var corrupt *CorruptError
	if !errors.As(err, &corrupt) {
		t.Fatalf("got %v, want a CorruptError", err)
	}
	must(t, disk.Close())
}

// TestDamagedSnapshotsAreNamed: the log begins behind the newest of two snapshots. When that is damaged the error is about it, and not about
// the log, which is intact.
func TestDamagedSnapshotsAreNamed(t *testing.T) {
	flip := func(file string) error {
		b, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		b[len(b)/2] ^= 0xff
		return os.WriteFile(file, b, 0o600)
	}
	for name, c := range map[string]struct {
		files  string // below the directory of snapshots
		damage func(file string) error
	}{
		"the newest":                {"1-5000-*/state.bin", flip},
		"both":                      {"*/state.bin", flip},
		"what describes the newest": {"1-5000-*/meta.json", os.Remove},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			disk, err := OpenDir(dir)
			must(t, err)
			for _, index := range []uint64{70, 5000} {
				s := livedState(t)
				s.SetIndex(index)
				storeSnapshot(t, disk, s)
			}
			sess := startSession(t, disk)
			var logs []*raft.Log
			for i := uint64(4990); i <= 5010; i++ {
				logs = append(logs, &raft.Log{Index: i, Term: 1, Type: raft.LogNoop})
			}
			must(t, sess.StoreLogs(logs))
			must(t, sess.Close())
			files, err := filepath.Glob(filepath.Join(dir, snapshotDir, c.files))
			must(t, err)
			if len(files) == 0 {
				t.Fatalf("no %s", c.files)
			}
			for _, file := range files {
				must(t, c.damage(file))
			}
			l := newTestNet()
			_, err = Open(Config{Disk: disk, Listener: l.listen("x"), Dial: l.dialer("x")})
			corrupt, ok := errors.AsType[*CorruptError](err)
			if !ok || corrupt.File != filepath.Join(dir, snapshotDir) || strings.Contains(err.Error(), logFile) {
				t.Errorf("got %v, want an error of %s alone", err, snapshotDir)
			}
			must(t, disk.Close())
		})
	}
}
