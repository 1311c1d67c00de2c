package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestConfigApply: what a file would change is shown, without secrets, and takes effect when it is applied.
func TestConfigApply(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	p := s.serve(t).ready(s)
	file := filepath.Join(t.TempDir(), "next.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	apply := func(code int, args ...string) string {
		t.Helper()
		got, said := asOperator("APP_SECRET=geheim2", append([]string{"config", "apply", "--admin", s.admin, file}, args...)...)
		if got != code || strings.Contains(said, "geheim") {
			t.Errorf("config apply %q: code %d: %s", args, got, said)
		}
		return said
	}
	write(`apps:
- id: demo
  keys: [{key: "demo.root:${APP_SECRET}", capability: {"[*]*": ["*"]}}, {key: "demo.web:${APP_SECRET}", capability: {"chat:*": [subscribe]}}]
`)
	const changes = "app demo\n  ~ key demo.root:***  [*]*: *  (another secret)\n  + key demo.web:***  chat:*: subscribe\n\n"
	const note = "note: no running node has loaded a file with these apps; the status is degraded, with config_ignored, until a node's file has them. " +
		"Put them in the nodes' files and reload the nodes, or remove apps from those files\n"
	if said := apply(terminal.ExitOK, "--dry-run"); said != changes+"Nothing was changed (--dry-run).\n"+note {
		t.Errorf("--dry-run says %q", said)
	}
	if got := s.answers(t, "demo.root:geheim"); got != http.StatusOK {
		t.Errorf("after --dry-run the key gets %d", got)
	}
	if said := apply(terminal.ExitOK); said != changes+"Applied on all nodes.\n"+note {
		t.Errorf("says %q", said)
	}
	if old, now := s.answers(t, "demo.root:geheim"), s.answers(t, "demo.root:geheim2"); old != http.StatusUnauthorized || now != http.StatusOK {
		t.Errorf("the old key gets %d, the new one %d", old, now)
	}
	if said := apply(terminal.ExitOK); said != "No change: the file matches the applied apps.\n"+note {
		t.Errorf("again it says %q", said)
	}
	if _, said := asOperator("", "cluster", "status", "--admin", s.admin); !strings.Contains(said, "DIFFERENT APPS in the files of") {
		t.Errorf("cluster status: %s", said)
	}
	write("apps: [{id: demo, keys: [{key: demo.root}]}]")
	if said := apply(terminal.ExitRefused); !strings.Contains(said, "next.yaml: apps[0].keys[0].key: has no colon") {
		t.Errorf("a file that is wrong: %s", said)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	write(`apps: [{id: demo, keys: [{key: "demo.root:${generated:` + secret + `}", capability: {"*": ["*"]}}]}]`)
	code, out, errs := command("config", "apply", "--admin", s.admin, "--json", file)
	if code != terminal.ExitOK || !json.Valid([]byte(out)) || !strings.Contains(errs, "innkeeper config keys "+file) {
		t.Errorf("--json with a generated secret: code %d: %s\n%s", code, out, errs)
	}
	write("log: {level: info}")
	if said := apply(terminal.ExitRefused); !strings.Contains(said, "would remove the only app") {
		t.Errorf("a file without apps: %s", said)
	}
	apply(terminal.ExitOK, "--remove-all")
	key, err := os.ReadFile(secret)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.answers(t, "demo.root:"+strings.TrimSpace(string(key))); got == http.StatusOK {
		t.Error("the key of an app that is removed opens the node")
	}
	p.stops()
}
