package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// withoutUmask runs a command line in a process that takes no rights from the files that it makes.
func withoutUmask(t *testing.T, args ...string) *process {
	t.Helper()
	return launch(t, itself(t, "umask 0", args...))
}

// openToOthers lists what other users may read or write below a directory, and says how many files there are.
func openToOthers(t *testing.T, dir string) (open []string, files int) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			open = append(open, info.Mode().String()+" "+path)
		}
		files++
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return open, files
}

// TestFilesArePrivate: what holds keys is for the node's user alone, whatever the umask is, and also where an earlier version
// let others read it.
func TestFilesArePrivate(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	p := withoutUmask(t, "serve", openAdmin, "--config", s.file).ready(s)
	s.attach(t, "chat:a")
	backup := filepath.Join(t.TempDir(), "backup")
	withoutUmask(t, "backup", backup, "--admin", s.admin).refused(terminal.ExitOK)
	p.kill()
	if open, files := openToOthers(t, s.dir); files < 5 || len(open) > 0 {
		t.Errorf("others may use %q of %d files", open, files)
	}
	if open, _ := openToOthers(t, backup); len(open) > 0 {
		t.Errorf("others may use %q", open)
	}

	restored := newSite(t, filepath.Join(t.TempDir(), "data"))
	withoutUmask(t, "restore", backup, "--replace", "--data-dir", restored.dir).refused(terminal.ExitOK)
	if open, files := openToOthers(t, restored.dir); files < 7 || len(open) > 0 { // with the two of a snapshot
		t.Errorf("others may use %q of %d files", open, files)
	}
	err := filepath.WalkDir(restored.dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		return os.Chmod(path, info.Mode()|0o055)
	})
	if err != nil {
		t.Fatal(err)
	}
	restored.serve(t).ready(restored)
	if open, _ := openToOthers(t, restored.dir); len(open) != 1 { // the directory itself, as its operator has it
		t.Errorf("others may use %q", open)
	}
}
