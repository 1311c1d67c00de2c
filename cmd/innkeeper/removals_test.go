package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func (s site) expectOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	if _, said := asOperator("", append(args, "--admin", s.admin)...); !strings.Contains(said, want) {
		t.Fatalf("%q printed %q, want %q", args, said, want)
	}
}

func TestAppRemovalCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.serve(t).ready(s)
	s.expectOutput(t, "is in the configuration", "apps", "purge", "demo")
	s.expectOutput(t, "shop", "apps", "create", "shop")
	s.expectOutput(t, "messages and presence history", "apps", "data", "shop")
	s.expectOutput(t, `{"kind":"definition","key":"shop"`, "apps", "export", "shop", "-")
	export := filepath.Join(t.TempDir(), "shop.jsonl")
	s.expectOutput(t, "no app", "apps", "export", "shoq", export)
	s.expectOutput(t, "the data of app shop", "apps", "export", "shop", export)
	s.expectOutput(t, "already exists", "apps", "export", "shop", export)
	if text, err := os.ReadFile(export); err != nil || !strings.Contains(string(text), `"key":"shop"`) {
		t.Fatalf("the export is %q: %v", text, err)
	}
	s.expectOutput(t, "app shop is deleted", "apps", "delete", "shop", "--wait")
	s.expectOutput(t, "[]", "apps", "removals", "--json")
	s.expectOutput(t, "no kept data", "apps", "assign", "shop", "acme")
	s.expectOutput(t, "is being removed", "apps", "purge", "shop")
}

func TestStrayCentrifugoVariablesAreIgnored(t *testing.T) {
	t.Parallel()
	data, environ := filepath.Join(t.TempDir(), "data"), []string{"CENTRIFUGO_API_KEY=of-a-backend"}
	s := newSite(t, data)
	p := s.serve(t).ready(s)
	s.expectOutput(t, "Applied", "config", "apply", file(t, `apps: [{id: shop, keys: [{key: "shop.root:secret", capability: {"*": ["*"]}}]}]`))
	p.stops()

	without, _ := serveConfig(t, nil, "--node.data_dir", data)
	cfg, log := serveConfig(t, environ, "--node.data_dir", data)
	if len(cfg.Apps) > 0 || cfg.Node.Listen != without.Node.Listen || !strings.Contains(log, "--centrifugo-config env") {
		t.Errorf("the node has %d apps, listens on %s and logs %s", len(cfg.Apps), cfg.Node.Listen, log)
	}
	if cfg, _ := serveConfig(t, environ, "--node.data_dir", data, "--centrifugo-config", "env"); len(cfg.Apps) != 1 {
		t.Errorf("with the flag, the node has %d apps", len(cfg.Apps))
	}
}
