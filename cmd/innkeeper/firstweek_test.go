package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

func TestHelpCommand(t *testing.T) {
	for _, command := range [][]string{nil, {"cluster", "status"}} {
		_, want := asOperator("", append(slices.Clone(command), "--help")...)
		if code, got := asOperator("", append([]string{"help"}, command...)...); code != terminal.ExitOK || got != want {
			t.Errorf("help %v: exit code %d: %s", command, code, got)
		}
	}
}

func TestChannelsListsByDefault(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{"channels": []any{map[string]string{"channel": "of-" + r.FormValue("app")}}})
	}))
	defer server.Close()
	if code, said := asOperator("INNKEEPER_ADMIN="+server.URL, "channels", "--app", "shop"); code != terminal.ExitOK || !strings.Contains(said, "of-shop") {
		t.Errorf("exit code %d: %s", code, said)
	}
}

func TestRemoveAcceptsAName(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /cluster", func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"members":[{"node":"a","name":"fra"}]}`)
	})
	mux.HandleFunc("POST /cluster/members/a/remove", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"removed":"a"}`) })
	server := httptest.NewServer(mux)
	defer server.Close()
	for name, want := range map[string]string{"fra": "a is removed", "ams": "404"} {
		if _, said := asOperator("INNKEEPER_ADMIN="+server.URL, "cluster", "remove", name); !strings.Contains(said, want) {
			t.Errorf("%s: got %q, want %q", name, said, want)
		}
	}
}

func TestDevIsBrief(t *testing.T) {
	s := start(t, nil, nil, "dev", "--listen", "127.0.0.1:0")
	s.await("Stop with Ctrl-C")
	if lines := strings.Count(s.out.String(), "\n"); lines > 22 {
		t.Errorf("%d lines:\n%s", lines, s.out.String())
	}
	s.signals <- syscall.SIGTERM
	s.exit()
}

func TestServeAcceptsCentrifugoFlags(t *testing.T) {
	s := start(t, []string{"CENTRIFUGO_HTTP_SERVER_PORT=1"}, func(n *fakeNode) { n.fail <- errors.New("enough seen") },
		"serve", "--client.insecure", "-p", "9123", "--health.enabled=true", "--engine.type", "redis", "--node.data_dir", t.TempDir(), "--log.level", "info")
	if code := s.exit(); code != terminal.ExitFailed {
		t.Fatalf("exit code %d: %s", code, s.err.String())
	}
	cfg := s.nodes[0].cfg
	settings, _ := json.Marshal(cfg.Apps[0].Centrifugo)
	if cfg.Node.Listen != ":9123" || !bytes.Contains(settings, []byte(`"insecure":true`)) || !bytes.Contains(settings, []byte(`"health"`)) {
		t.Errorf("the node listens on %s with %s", cfg.Node.Listen, settings)
	}
	if code, said := asOperator("", "serve", "--client.insecur"); code != terminal.ExitUsage {
		t.Errorf("a mistyped flag: exit code %d: %s", code, said)
	}
}

func TestRestoreRefusesBadInput(t *testing.T) {
	for input, want := range map[io.Reader]string{nil: "redirect a backup", strings.NewReader("text"): "on standard input"} {
		var out buffer
		dir := t.TempDir()
		code := run([]string{"restore", "-", "--replace", "--data-dir", dir}, terminal.Env{Stdin: input, Stdout: &out, Stderr: &out})
		if left, _ := os.ReadDir(dir); code == terminal.ExitOK || !strings.Contains(out.String(), want) || len(left) > 0 {
			t.Errorf("exit code %d, %d files: %s", code, len(left), out.String())
		}
	}
}
