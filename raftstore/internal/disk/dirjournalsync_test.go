package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// A node is killed before it has synced its last record, restarts on a full disk, and then loses power.
func TestRecoveredEntriesSurviveAPowerCut(t *testing.T) {
	d := &dir{path: t.TempDir()}
	s := startSession(t, d)
	durable := map[string][]byte{}
	persist := func(path string) (err error) {
		durable[filepath.Base(path)], err = os.ReadFile(path)
		return errors.Join(err, syncFile(path))
	}
	path := filepath.Join(d.path, journalFile)
	must(t, s.StoreLog(&raft.Log{Index: 1}))
	must(t, persist(path))
	must(t, s.StoreLog(&raft.Log{Index: 2}))
	s.Kill()
	defer s.Close()

	view, full := s.(*dirSession).view, func(func(*bbolt.Tx) error) error { return &fs.PathError{Op: "write", Err: syscall.ENOSPC} }
	restarted := &dirJournal{path: path, update: full}
	must(t, restarted.recover(view, persist))
	if restarted.entry(2) == nil {
		t.Fatal("the last entry was not recovered")
	}

	after := &dir{path: t.TempDir()}
	for name, content := range durable {
		must(t, os.WriteFile(filepath.Join(after.path, name), content, privateFile))
	}
	survivor := startSession(t, after)
	defer survivor.Close()
	wantBounds(t, survivor, 1, 2)

	failing := func(name string) error {
		if name == path {
			return syscall.EIO
		}
		return nil
	}
	if err := (&dirJournal{path: path, update: full}).recover(view, failing); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the sync", err)
	}
}
