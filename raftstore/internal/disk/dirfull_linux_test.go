package disk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// TestJournalIsReadOnAFullDisk starts a log on a disk that is too full to move the journal into the log file.
func TestJournalIsReadOnAFullDisk(t *testing.T) {
	const size = 4 << 20
	mount := t.TempDir()
	if err := syscall.Mount("tmpfs", mount, "tmpfs", 0, "size=4m"); err != nil {
		t.Skipf("needs to mount a small file system: %v", err)
	}
	defer syscall.Unmount(mount, syscall.MNT_DETACH)
	d := &dir{path: filepath.Join(mount, "data")}
	must(t, os.Mkdir(d.path, privateDir))
	s, model := startSession(t, d), startSession(t, NewMemory())
	entry := func(index uint64) *raft.Log {
		return &raft.Log{Index: index, Data: bytes.Repeat([]byte{byte(index)}, 10_000)}
	}
	for i := range uint64(20) {
		must(t, errors.Join(s.StoreLog(entry(i+1)), model.StoreLog(entry(i+1))))
	}
	filler := filepath.Join(mount, "filler")
	if err := os.WriteFile(filler, make([]byte, size), privateFile); !isNoSpace(err) {
		t.Fatalf("filling the disk: %v", err)
	}
	restart := func() {
		t.Helper()
		must(t, s.Close())
		s = startSession(t, d)
		if got, want := contentOf(s), contentOf(model); got != want {
			t.Fatalf("%s, want %s", got, want)
		}
	}

	restart()
	if err := s.StoreLog(entry(21)); !isNoSpace(err) {
		t.Fatalf("an append on the full disk: %v", err)
	}
	restart()

	must(t, os.Remove(filler))
	for index := uint64(21); index <= 22; index++ {
		must(t, errors.Join(s.StoreLog(entry(index)), model.StoreLog(entry(index))))
	}
	if formatOf(t, s) != dirFormatJournal {
		t.Error("the journal is not used again")
	}
	s.Kill()
	restart()
	must(t, s.Close())
}
