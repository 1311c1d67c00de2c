package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestBackupAndRestorePaths restores to a path in the home directory, and to the root of a new volume.
func TestBackupAndRestorePaths(t *testing.T) {
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	dir := t.TempDir()
	file := filepath.Join(dir, "backup")
	if code, said := asOperator("NO=token", "backup", file, "--admin", s.admin); code != terminal.ExitOK {
		t.Fatalf("code %d: %s", code, said)
	}
	if left, err := os.ReadDir(dir); len(left) != 1 || err != nil {
		t.Errorf("left beside the backup: %v %v", left, err)
	}
	t.Setenv("HOME", dir)
	if code, said := asOperator("NO=token", "restore", "~/backup", "--replace", "--data-dir=~/restored"); code != terminal.ExitOK || !strings.Contains(said, dir+"/restored holds node") {
		t.Errorf("code %d: %s", code, said)
	}

	// A new volume has a directory of its own in its root.
	volume := t.TempDir()
	if err := os.Mkdir(filepath.Join(volume, "lost+found"), 0o700); err != nil {
		t.Fatal(err)
	}
	if code, said := asOperator("NO=token", "restore", file, "--replace", "--data-dir", volume); code != terminal.ExitOK || !strings.Contains(said, "holds node") {
		t.Errorf("code %d: %s", code, said)
	}
	restored := newSite(t, volume)
	restored.serve(t).ready(restored)
}
