package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestReloadReportsReplacedMounts mounts single files in a private mount namespace, as a container runtime does.
func TestReloadReportsReplacedMounts(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	if err := exec.Command("unshare", "--mount", "true").Run(); err != nil {
		t.Skipf("cannot create a mount namespace: %v", err)
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(s.file)
	must(err)
	dir := t.TempDir()
	mountedFile, mountedLevel, level := filepath.Join(dir, "mounted.yaml"), filepath.Join(dir, "mounted-level"), filepath.Join(dir, "level")
	text = []byte(strings.Replace(string(text), "level: warn", fmt.Sprintf(`level: "${file:%s}"`, mountedLevel), 1))
	must(os.WriteFile(s.file, text, 0o600))
	for _, file := range []string{mountedFile, mountedLevel, level} {
		must(os.WriteFile(file, []byte("warn"), 0o600))
	}
	mount := fmt.Sprintf("mount --bind %q %q && mount --bind %q %q", s.file, mountedFile, level, mountedLevel)
	inner := itself(t, mount, "serve", openAdmin, "--config", mountedFile)
	cmd := exec.Command("unshare", append([]string{"--mount"}, inner.Args...)...)
	cmd.Env = inner.Env
	p := launch(t, cmd).ready(s)
	expectReplaced := func(files ...string) {
		t.Helper()
		code, said := asOperator("", "reload", "--admin", s.admin)
		if code != terminal.ExitOK || strings.Count(said, "replaced on the host") != len(files) {
			t.Fatalf("code %d: %s\nwant a report of %q", code, said, files)
		}
		for _, file := range files {
			if !strings.Contains(said, file+" (replaced") {
				t.Errorf("%s is not reported: %s", file, said)
			}
		}
	}

	must(os.WriteFile(s.file, text, 0o600)) // in place, so the mount shows it
	expectReplaced()
	must(os.WriteFile(s.file+".new", text, 0o600))
	must(os.Rename(s.file+".new", s.file))
	expectReplaced(mountedFile)
	must(os.Rename(level, level+"~")) // an editor keeps the old file as its backup
	expectReplaced(mountedFile, mountedLevel)
	p.stops()
}

func TestReloadNamesWhatOnlyARestartUpdates(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	credentials := t.TempDir()
	text, err := os.ReadFile(s.file)
	if err != nil {
		t.Fatal(err)
	}
	for file, content := range map[string]string{
		s.file:                               strings.Replace(string(text), "level: warn", `level: "${LEVEL}", format: "${file:${CREDENTIALS_DIRECTORY}/format}"`, 1),
		filepath.Join(credentials, "format"): "json",
	} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	s.environ = []string{"CREDENTIALS_DIRECTORY=" + credentials, "LEVEL=warn", "INNKEEPER_CLUSTER_SECRETS=a-secret-that-all-the-nodes-of-the-cluster-share"}
	p := s.serve(t).ready(s)
	if code, said := asOperator("", "reload", "--admin", s.admin); code != terminal.ExitOK {
		t.Fatalf("code %d: %s", code, said)
	}
	p.until("names in the log", func() bool {
		return strings.Contains(p.err.String(), `restart the node","names":"INNKEEPER_CLUSTER_SECRETS, LEVEL, format"`)
	})
	p.stops()
}
