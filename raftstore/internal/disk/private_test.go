package disk

import (
	"os"
	"path/filepath"
	"testing"
)

// TestRestrict: the files of a node lose the access of others, wherever they are; those of others and the directory stay.
func TestRestrict(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	want := map[string]os.FileMode{"log.db": 0o600, "lock": 0o600, "node.id": 0o600, "snapshots/1-1-1": 0o700, "snapshots/1-1-1/state.bin": 0o600, "notes": 0o644, ".": 0o770}
	if err := os.MkdirAll(filepath.Join(elsewhere, "1-1-1"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(elsewhere, filepath.Join(dir, snapshotDir)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"log.db", "lock", "node.id", "snapshots/1-1-1/state.bin", "notes"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(dir, 0o770); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := Restrict(dir); err != nil {
			t.Fatal(err)
		}
	}
	for name, mode := range want {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != mode {
			t.Errorf("%s: %v %v, want %v", name, info.Mode(), err, mode)
		}
	}
	if err := Restrict(filepath.Join(dir, "missing")); err != nil {
		t.Errorf("a new directory: %v", err)
	}
}
