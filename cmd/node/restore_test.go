package node

import (
	"context"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestRestoreIsWholeOrNothing: a signal or damaged messages leave an empty directory, into which the backup can be restored again.
func TestRestoreIsWholeOrNothing(t *testing.T) {
	text, err := os.ReadFile("../../raftstore/testdata/backup.hex")
	if err != nil {
		t.Fatal(err)
	}
	state, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	if err != nil {
		t.Fatal(err)
	}
	backup, dir := filepath.Join(t.TempDir(), "backup"), t.TempDir()
	if err := os.WriteFile(backup, state, 0o600); err != nil {
		t.Fatal(err)
	}
	damaged := filepath.Join(t.TempDir(), "messages")
	if err := os.WriteFile(damaged, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if _, _, err := Restore(stopped, backup, damaged, dir); !errors.Is(err, context.Canceled) {
		t.Errorf("stopped: %v", err)
	}
	if _, _, err := Restore(t.Context(), backup, damaged, dir); err == nil || !strings.Contains(err.Error(), damaged+": not a message backup") {
		t.Errorf("damaged messages: %v", err)
	}
	if left, err := os.ReadDir(dir); len(left) > 0 || err != nil {
		t.Errorf("left: %v, %v", left, err)
	}
	if _, _, err := Restore(t.Context(), backup, "", dir); err != nil {
		t.Error(err)
	}
}
