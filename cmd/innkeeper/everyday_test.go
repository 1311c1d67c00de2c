package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/innkeeper/internal/cli"
	"innkeeper/cmd/innkeeper/internal/terminal"
	"innkeeper/transport/certs/certstest"
)

func wantParts(t *testing.T, what, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s: %q is missing in:\n%s", what, part, text)
		}
	}
}

// fakeCluster serves two admin addresses with a handler for what is specific to a node, and returns the first.
func fakeCluster(t *testing.T, handle func(node string, w http.ResponseWriter, r *http.Request)) string {
	var status cluster.Status
	for _, node := range []string{"n1", "n2"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if s := status; r.URL.Path == "/cluster" {
				s.Node = node
				json.NewEncoder(w).Encode(s)
				return
			}
			handle(node, w, r)
		}))
		t.Cleanup(server.Close)
		status.Members = append(status.Members, cluster.MemberStatus{Node: node, Name: "fra-" + node, State: "alive", Admin: server.Listener.Addr().String()})
	}
	return status.Members[0].Admin
}

func TestUsageOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	admin := fakeCluster(t, func(node string, w http.ResponseWriter, _ *http.Request) {
		if node == "n1" {
			io.WriteString(w, `{"node":"n1","messages":[]}`)
			return
		}
		io.WriteString(w, `{"node":"n2","disk_bytes":90,"messages":[{"app":"demo","namespace":"chat","channels":2,"publishes":5,"bytes":70}],
			"largest_channels":[{"app":"demo","channel":"chat:a","publishes":4,"bytes":60}]}`)
	})
	expectLines(t, begin(t, nil, nil, "messages", "usage", "--channels", "1", "--admin", admin).done(),
		"APP NAMESPACE CHANNELS PUBLISHES BYTES", "demo chat 2 5 70", "Totals of 2 nodes; every replica counts.", "",
		"APP CHANNEL PUBLISHES BYTES", "demo chat:a 4 60", "",
		"NODE CHANNELS PUBLISHES BYTES DISK NAME", "n1 0 0 0 0 fra-n1", "n2 2 5 70 90 fra-n2")
	var got struct {
		Node     string
		Messages []any
		Cluster  cli.ClusterUsage
	}
	err := json.Unmarshal([]byte(begin(t, nil, nil, "messages", "usage", "--json", "--admin", admin).done()), &got)
	if err != nil || got.Node != "n1" || len(got.Messages) != 0 || len(got.Cluster.Nodes) != 2 || got.Cluster.Messages[0].Bytes != 70 || !got.Cluster.Complete {
		t.Errorf("--json: %+v, %v", got, err)
	}
}

func TestEndAllConnectionsOfAClient(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var ended []string
	admin := fakeCluster(t, func(node string, w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			mu.Lock()
			defer mu.Unlock()
			ended = append(ended, node+r.URL.Path)
			return
		}
		list := []cli.Connection{}
		for _, c := range []cli.Connection{{ID: "a" + node, App: "shop", ClientID: "bob"}, {ID: "b" + node, App: "demo", ClientID: "bob"}} {
			if q := r.URL.Query(); q.Get("client_id") == c.ClientID && (q.Get("app") == "" || q.Get("app") == c.App) {
				list = append(list, c)
			}
		}
		json.NewEncoder(w).Encode(map[string]any{"node": node, "total": len(list), "connections": list})
	})
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"", terminal.ExitUsage, "either a connection ID"},
		{"abc --client-id bob", terminal.ExitUsage, "either a connection ID"},
		{"--client-id ann", terminal.ExitRefused, "has no connections"},
		{"--client-id bob", terminal.ExitRefused, "choose one with --app"},
		{"--client-id bob --app shop", terminal.ExitOK, "ended 2 connections of client bob in app shop"},
	} {
		code, out, errs := command(append([]string{"connections", "end", "--admin", admin}, strings.Fields(c.args)...)...)
		if wantParts(t, c.args, out+errs, c.says); code != c.code {
			t.Errorf("%s: code %d, want %d", c.args, code, c.code)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if want := []string{"n1/connections/an1/end", "n2/connections/an2/end"}; !slices.Equal(ended, want) {
		t.Errorf("ended %q, want %q", ended, want)
	}
}

// TestEverydayCommands runs commands against a real node whose namespace chat has persist.
func TestEverydayCommands(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	text, err := os.ReadFile(s.file)
	if err != nil {
		t.Fatal(err)
	}
	config := strings.Replace(string(text), "apps: [{id: demo,", "apps: [{id: demo, namespaces: [{id: chat, persist: 1h}],", 1)
	if err := os.WriteFile(s.file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	s.serve(t).ready(s)
	run := func(env []string, stdin string, want int, args ...string) (out, errs string) {
		t.Helper()
		b := begin(t, env, strings.NewReader(stdin), args...)
		if code := b.exit(); code != want {
			t.Errorf("%v: code %d, want %d: %s", args, code, want, b.err.String())
		}
		return b.out.String(), b.err.String()
	}
	if _, errs := run(s.reach(), "", terminal.ExitOK, "backup", filepath.Join(t.TempDir(), "backup")); errs != "" {
		t.Errorf("a backup of a cluster without messages says %s", errs)
	}

	const lines = `{"ID":"a","Data":"one"}` + "\n" + `{"id":"b","data":"two"}` + "\n"
	_, errs := run(s.reach(), lines, terminal.ExitOK, "messages", "import", "chat:a")
	wantParts(t, "import", errs, "2 messages stored, 0 skipped, 0 rejected")
	_, errs = run(s.reach(), lines+`{"data":"three"}`+"\n"+`{"text":"four"}`+"\n", terminal.ExitRefused, "messages", "import", "chat:a")
	wantParts(t, "second import", errs, "1 message stored, 2 skipped (0 deleted, 2 already published), 1 rejected", `line 4: unknown field "text"`)

	// The channel remembers the IDs of deleted messages.
	exported, _ := run(s.reach(), "", terminal.ExitOK, "messages", "export", "chat:a")
	for range 2 {
		run(nil, "", terminal.ExitOK, "messages", "delete", "demo", "chat:a", "--wait", "--admin", s.admin)
		_, errs = run(s.reach(), exported, terminal.ExitOK, "messages", "import", "chat:a")
		wantParts(t, "import after a deletion", errs, "3 messages stored, 0 skipped")
		_, errs = run(s.reach(), exported, terminal.ExitOK, "messages", "import", "chat:a")
		wantParts(t, "repeated import after a deletion", errs, "0 messages stored, 3 skipped")
		var restored []struct{ ID, Data string }
		if s.get(t, "/channels/chat:a/messages?direction=forwards", &restored); len(restored) != 3 || restored[0].ID != "a" || restored[2].Data != "three" ||
			!strings.Contains(exported, `"`+restored[2].ID+`"`) {
			t.Errorf("restored %+v from\n%s", restored, exported)
		}
	}

	out, _ := run(s.reach(), "", terminal.ExitOK, "backup", "-")
	verified, _ := run(nil, out, terminal.ExitOK, "restore", "-", "--dry-run")
	wantParts(t, "the backup", verified, "stored publish", "on 1 channel")
	run(nil, out[:len(out)-1], terminal.ExitRefused, "restore", "-", "--dry-run")

	operator := []string{"INNKEEPER_ADMIN=" + s.admin}
	defer s.attach(t, "chat:open").Close()
	out, _ = run(operator, "", terminal.ExitOK, "channels", "list", "--app", "demo")
	wantParts(t, "channels list --app", out, "chat:open")
	until(t, "the channel with the most bytes per second", func() bool {
		run(s.reach(), "", terminal.ExitOK, "publish", "chat:z", strings.Repeat("x", 5000))
		out, errs = run(operator, "", terminal.ExitOK, "channels", "list", "--sort", "bytes", "--limit", "1")
		return strings.Contains(out, "chat:z")
	})
	if row := strings.Fields(out); len(row) != 18 || row[6] != "BYTES/S" || row[15] == "0" || row[16] != "demo" || errs != "" {
		t.Errorf("channels list --sort bytes:\n%s%s", out, errs)
	}
	until(t, "statistics", func() bool {
		out, _ = run(operator, "", terminal.ExitOK, "stats", "--app", "demo")
		return strings.Contains(out, "CHANNELS PEAK")
	})
	for _, args := range [][]string{{"channels", "list"}, {"stats"}} {
		_, errs = run(operator, "", terminal.ExitRefused, append(args, "--app", "dmeo")...)
		wantParts(t, "an unknown app", errs, `"dmeo"`)
		_, errs = run(nil, "", terminal.ExitUsage, append(args, "--app", "demo", "--url", "n1.example:8080")...)
		wantParts(t, "a remote cluster without --admin", errs, "add --admin")
	}
}

func TestDefaultAppIsNamed(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "[]") }))
	defer server.Close()
	for _, args := range [][]string{{"channels", "list"}, {"stats"}} {
		_, _, errs := command(append(args, "--url", server.URL)...)
		wantParts(t, args[0], errs, "showing app demo, because no key was given", "--app")
	}
	if _, _, errs := command("stats", "--url", server.URL, "--key", "shop.root:secret"); errs != "innkeeper: nothing was open or done in app shop in that time\n" {
		t.Errorf("with a key: %s", errs)
	}
}

func TestDevHelpIsShort(t *testing.T) {
	_, out, _ := command("dev", "--help")
	wantParts(t, "dev --help", out, "--webhook", "innkeeper serve --help")
	if lines := strings.Count(out, "\n"); lines > 40 {
		t.Errorf("dev --help has %d lines, want at most 40:\n%s", lines, out)
	}
	_, out, _ = command(completeCommand, "dev", "--state_events.vac")
	wantParts(t, "completion", out, "--state_events.vacated_delay")
}

func TestConfigCheckRejectsAnExpiredIntermediate(t *testing.T) {
	root := certstest.Root(t, "root")
	for want, end := range map[int]time.Time{terminal.ExitOK: time.Now().AddDate(0, 2, 0), terminal.ExitRefused: time.Now().Add(-time.Hour)} {
		dir, intermediate := t.TempDir(), root.AuthorityUntil(t, "intermediate", end)
		leaf := intermediate.Issue(t, "node")
		cert, key := leaf.Write(t, dir)
		certstest.File(t, dir, filepath.Base(cert), slices.Concat(leaf.PEM(), intermediate.PEM()))
		code, out, errs := command("config", "check", file(t, fmt.Sprintf("node: {tls: {cert_file: %q, key_file: %q}}", cert, key)))
		if code != want || want == terminal.ExitRefused && !strings.Contains(out+errs, "CN=intermediate") {
			t.Errorf("an intermediate that is valid until %v: code %d, want %d\n%s%s", end, code, want, out, errs)
		}
	}
}

func TestListsAndTotalsIncludeEachNode(t *testing.T) {
	t.Parallel()
	admin := fakeCluster(t, func(node string, w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/connections" {
			json.NewEncoder(w).Encode(map[string]any{"node": node, "total": 1, "connections": []cli.Connection{{ID: "on-" + node, App: "demo"}}})
			return
		}
		fmt.Fprintf(w, `{"node":%q,"messages":[{"app":"demo","namespace":"chat","channels":2,"publishes":5,"bytes":70}]}`, node)
	})
	wantParts(t, "connections list", succeeds(t, "connections", "list", "--admin", admin), "on-n1", "on-n2")
	usage := strings.Join(strings.Fields(succeeds(t, "messages", "usage", "--admin", admin)), " ")
	wantParts(t, "messages usage", usage, "demo chat 4 10 140")
}
