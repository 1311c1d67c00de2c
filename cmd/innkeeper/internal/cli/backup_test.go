package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// TestBackupWithoutHardLinks names a backup on a file system that has no hard links.
func TestBackupWithoutHardLinks(t *testing.T) {
	defer func() { link = os.Link }()
	for _, unsupported := range []error{syscall.EPERM, syscall.ENOTSUP} {
		link = func(from, to string) error { return &os.LinkError{Op: "link", Old: from, New: to, Err: unsupported} }
		dir := t.TempDir()
		backup := filepath.Join(dir, "backup")
		save := func(content string) error {
			file, err := download(strings.NewReader(content), "backup", backup)
			if err != nil {
				t.Fatal(err)
			}
			return name(file, backup)
		}
		if err := save("first"); err != nil {
			t.Fatalf("%v: %v", unsupported, err)
		}
		if left, err := os.ReadDir(dir); len(left) != 1 || err != nil {
			t.Errorf("%v: left beside the backup: %v %v", unsupported, left, err)
		}
		if err := save("second"); err == nil {
			t.Errorf("%v: no error for an existing file", unsupported)
		}
		if text, err := os.ReadFile(backup); string(text) != "first" {
			t.Errorf("%v: the file was replaced: %q %v", unsupported, text, err)
		}
	}
}
