package main

import (
	"os"
	"path/filepath"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestNestedDataDirectories(t *testing.T) {
	t.Parallel()
	volume, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	inner, backup := newSite(t, volume+"/node"), t.TempDir()+"/backup"
	inner.serve(t).ready(inner)
	succeeds(t, "backup", backup, "--admin", inner.admin)
	for dir, relation := range map[string]string{volume: "contains ", inner.dir + "/data": "lies within "} {
		newSite(t, dir).serve(t).refused(terminal.ExitRefused, relation+inner.dir, "INNKEEPER_NODE_DATA_DIR to "+inner.dir)
		wantParts(t, dir, exitsWith(t, terminal.ExitRefused, "restore", backup, "--replace", "--data-dir", dir), "restore into "+inner.dir)
	}
	if entries, err := os.ReadDir(volume); len(entries) != 1 {
		t.Errorf("the refused commands left %v, %v", entries, err)
	}

	// Earlier versions created such directories, which may have been in use since.
	elsewhere := t.TempDir() + "/node"
	succeeds(t, "restore", backup, "--replace", "--data-dir", elsewhere)
	existing := newSite(t, inner.dir+"/data")
	if err := os.Rename(elsewhere, existing.dir); err != nil {
		t.Fatal(err)
	}
	p := existing.serve(t).ready(existing)
	p.says("data directories of two nodes are nested")
}
