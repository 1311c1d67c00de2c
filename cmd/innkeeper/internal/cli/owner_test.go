package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// TestRestoredFilesGetTheOwner: the service's user opens what root has restored, and root keeps what is not of the node.
func TestRestoredFilesGetTheOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "outside")
	for _, path := range []string{outside, filepath.Join(dir, "messages"), filepath.Join(dir, "lost+found")} {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range []string{"log.db", "messages/1", "lost+found/1"} {
		if err := os.WriteFile(filepath.Join(dir, path), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(outside, filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	const user, group = 12345, 12346
	if err := os.Chown(dir, user, group); err != nil {
		t.Fatal(err)
	}
	if err := handOver(dir); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]uint32{
		"log.db": user, "messages": user, "messages/1": user, "link": user, "lost+found": 0, "lost+found/1": 0, "link/.": 0,
	} {
		info, err := os.Lstat(dir + "/" + path)
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Sys().(*syscall.Stat_t); got.Uid != want || want != 0 && got.Gid != group || info.Mode()&fs.ModePerm&0o077 != 0 && info.Mode().IsRegular() {
			t.Errorf("%s belongs to %d:%d, want %d", path, got.Uid, got.Gid, want)
		}
	}
}
