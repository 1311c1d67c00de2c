package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestReloadCommandAndUnappliedSettings(t *testing.T) {
	t.Parallel()
	directory, err := os.MkdirTemp("", "run") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(directory)
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.environ = []string{"RUNTIME_DIRECTORY=" + directory}
	original, err := os.ReadFile(s.file)
	if err != nil {
		t.Fatal(err)
	}
	p := s.serve(t, "--outbound.proxy", "http://user:geheim@127.0.0.1:1").ready(s)
	edit := func(pairs ...string) {
		if err := os.WriteFile(s.file, []byte(strings.NewReplacer(pairs...).Replace(string(original))), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(wantCode int, want string, args ...string) {
		t.Helper()
		if code, said := asOperator(s.environ[0], append(args, "--admin", s.admin)...); code != wantCode || !strings.Contains(said, want) || strings.Contains(said, "geheim") {
			t.Errorf("%q: code %d: %s\nwant code %d and %q", args, code, said, wantCode, want)
		}
	}
	pid := strconv.Itoa(p.cmd.Process.Pid)

	edit("level: warn", "levle: warn")
	expect(terminal.ExitRefused, "log.levle", "reload")
	expect(terminal.ExitRefused, "log.levle", "reload", "--pid", pid)
	p.until("failed reload in the status", func() bool {
		_, said := asOperator("", "status", "--admin", s.admin)
		return strings.Contains(said, "could not reload its configuration")
	})

	withPlan := func(connections string) {
		edit("id: demo", "id: demo, plan: free", "partitions: 8", "partitions: 16",
			"log: {", "limits: {plans: {free: {connections: "+connections+"}}}\nlog: {")
	}
	withPlan("5")
	expect(terminal.ExitRefused, "does not apply the file's limits.plans", "config", "apply", s.file)
	expect(terminal.ExitOK, "Restart the node to apply: cluster.partitions", "reload", "--pid", pid)
	withPlan("6")
	expect(terminal.ExitOK, "Not applied: limits.plans is set per node; change it in the file of every node, and run innkeeper reload", "config", "apply", "--dry-run", s.file)
	expect(terminal.ExitOK, "limits.plans\nRestart", "reload")
	p.until("reloaded plan in effect", func() bool {
		_, said := asOperator("", "config", "show", "demo", "--admin", s.admin)
		return strings.Contains(said, "connections.hard=6")
	})

	expect(terminal.ExitOK, "web", "keys", "create", "demo", "--id", "web")
	expect(terminal.ExitOK, "[file]\n  key demo.root:***  [*]*: *  [file]\n  key demo.web:***  *: *  [API]\n", "config", "show")
	expect(terminal.ExitRefused, "serves no app", "config", "show", "dem")

	expect(terminal.ExitOK, `"changed": [],`, "reload", "--json", "--pid", pid)
	expect(terminal.ExitOK, `"appsIgnored": false`, "reload", "--json")
	p.stops()
}

func TestReloadReportsIgnoredAppsAndFallsBackToASignal(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	p := s.serve(t).ready(s)
	newer := filepath.Join(t.TempDir(), "newer.yaml")
	if err := os.WriteFile(newer, []byte(`apps: [{id: demo, keys: [{key: "demo.newer:secret"}]}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	expect := func(want string, args ...string) {
		t.Helper()
		if code, said := asOperator("RUNTIME_DIRECTORY=/missing", append(args, "--admin", s.admin)...); code != terminal.ExitOK || !strings.Contains(said, want) {
			t.Fatalf("%q: code %d: %s\nwant %q", args, code, said, want)
		}
	}
	expect("Applied on all nodes", "config", "apply", newer)
	expect("Not applied: the apps in the node's file", "reload")

	if err := os.WriteFile(s.file, []byte("typo: 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("was sent SIGHUP", "reload", "--pid", strconv.Itoa(p.cmd.Process.Pid))
	p.until("failed reload in the status", func() bool {
		_, said := asOperator("", "status", "--admin", s.admin)
		return strings.Contains(said, "could not reload its configuration")
	})
	p.stops()
}

func TestApplyNamesOnlySettingsThatTheFileChanges(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	s.environ = []string{"INNKEEPER_CLUSTER_PARTITIONS=16"}
	p := s.serve(t, "--log.level", "error").ready(s)
	original, err := os.ReadFile(s.file)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "copy.yaml")
	added := fmt.Sprintf("admin: {own_accounts: [], tokens: [%q]}\nlimits: {plans: {}}\nchannels: {per_connection: 7}\n", "${generated:"+file+".token}")
	if err := os.WriteFile(file, append(original, added...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, mode := range []string{"--dry-run", "--yes"} {
		code, said := asOperator("INNKEEPER_LOG_FORMAT=json", "config", "apply", mode, file, "--admin", s.admin)
		if code != terminal.ExitOK || strings.Count(said, "Not applied") != 1 || !strings.Contains(said, "Not applied: channels.per_connection") ||
			!strings.Contains(said, "overrides the file's log.level") || !strings.Contains(said, "overrides the file's cluster.partitions") {
			t.Errorf("%s: code %d: %s", mode, code, said)
		}
	}
	p.stops()
}

func TestRouteThatTheNodeLacks(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"error":{"message":"%s was not found; /openapi.json describes the routes","code":40400}}`, r.URL.Path)
	}))
	defer server.Close()
	for _, command := range []string{"reload", "config show", "config show demo", "accounts list"} {
		code, said := asOperator("", append(strings.Fields(command), "--admin", server.URL)...)
		if code != terminal.ExitRefused || !strings.Contains(said, "does not support this request") || !strings.Contains(said, "upgrade the node") {
			t.Errorf("%s: code %d: %s", command, code, said)
		}
	}
}
