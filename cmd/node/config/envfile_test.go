package config

import (
	"os"
	"reflect"
	"strings"
	"testing"
)

// TestVariablesOfEnvFiles: "docker run --env-file" hands over quotes and the ends of Windows lines.
func TestVariablesOfEnvFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	path := write(t, "apps: [{id: demo, keys: [{key: 'demo.root:${SECRET}'}]}]")
	token := secretFile(t, "a-secret-that-is-long-enough-for-a-cluster")
	cfg, warnings, err := LoadWarned(path, []string{
		"INNKEEPER_NODE_DATA_DIR=data/node\r", `INNKEEPER_NODE_LISTEN="127.0.0.1:81"`, "INNKEEPER_LOG_LEVEL='debug'\r", "INNKEEPER_CLUSTER_PARTITIONS=\"64\"\r",
		`INNKEEPER_NODE_TRUSTED_PROXIES="10.0.0.1,10.0.0.2"`, `INNKEEPER_CLUSTER_SECRETS_FILE="` + token + `"`, "SECRET=\"geheim-7ad3773142a6692b25b8\"\r",
	}, nil)
	if err != nil || len(warnings) > 0 {
		t.Fatal(err, warnings)
	}
	got := []any{cfg.Node.DataDir, cfg.Node.Listen, cfg.Log.Level, cfg.Cluster.Partitions, cfg.Node.TrustedProxies, len(cfg.Cluster.Secrets), cfg.Apps[0].Keys[0].Key}
	want := []any{"data/node", "127.0.0.1:81", "debug", 64, []string{"10.0.0.1", "10.0.0.2"}, 1, "demo.root:geheim-7ad3773142a6692b25b8"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for text, want := range map[string]string{`"`: `"`, `""`: "", `"a","b"`: `"a","b"`, `'a"`: `'a"`, `a"`: `a"`, "a\rb": "a\rb"} {
		if got := bare(text); got != want {
			t.Errorf("%q is taken for %q, want %q", text, got, want)
		}
	}
}

// TestListsInVariables: a list that is copied from the file has the same entries, and no bracket in a secret.
func TestListsInVariables(t *testing.T) {
	path, want := write(t, app), []string{"a-secret-that-is-long-enough-for-a-cluster", "12345678901234567890123456789012345678901234"}
	for _, text := range []string{want[0] + "," + want[1], "[" + want[0] + ", " + want[1] + "]", `["` + want[0] + `","` + want[1] + `"]`} {
		cfg, err := Load(path, []string{"INNKEEPER_CLUSTER_SECRETS=" + text}, nil)
		if err != nil || !reflect.DeepEqual(cfg.Cluster.Secrets, want) {
			t.Errorf("%s: got %q, %v", text, cfg.Cluster.Secrets, err)
		}
	}
	if _, err := Load(path, []string{"INNKEEPER_CLUSTER_SECRETS=[]"}, nil); err == nil {
		t.Error("an empty list in a variable lets every node in")
	}
}

func TestAmbiguousVariablesAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"node\r", `"node"`} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for variable, want := range map[string]string{
		`INNKEEPER_ADMIN_TOKENS=["a-token-that-is-long"]`: "admin.tokens (variable INNKEEPER_ADMIN_TOKENS): is in brackets",
		`INNKEEPER_ADMIN_TOKENS="a-token-that-is-long"`:   "admin.tokens (variable INNKEEPER_ADMIN_TOKENS): is in quotes",
		`INNKEEPER_NODE_DATA_DIR="node"`:                  `rename it to "node"`,
		"INNKEEPER_NODE_DATA_DIR=node\r":                  `rename it to "node"`,
	} {
		_, err := Load(write(t, app), []string{variable}, nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "a-token") {
			t.Errorf("%q: got %v, want %q", variable, err, want)
		}
	}
}
