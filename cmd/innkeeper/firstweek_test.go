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

	"innkeeper/cluster"
)

func TestHelpCommand(t *testing.T) {
	for _, command := range [][]string{nil, {"cluster", "status"}} {
		_, want := asOperator("", append(slices.Clone(command), "--help")...)
		if code, got := asOperator("", append([]string{"help"}, command...)...); code != exitOK || got != want {
			t.Errorf("help %v: exit code %d: %s", command, code, got)
		}
	}
}

func TestChannelsListsByDefault(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{"channels": []any{map[string]string{"channel": "of-" + r.FormValue("app")}}})
	}))
	defer server.Close()
	if code, said := asOperator("INNKEEPER_ADMIN="+server.URL, "channels", "--app", "shop"); code != exitOK || !strings.Contains(said, "of-shop") {
		t.Errorf("exit code %d: %s", code, said)
	}
}

func TestNodesAreFoundByName(t *testing.T) {
	members := []cluster.MemberStatus{{Node: "a", Name: "fra"}, {Node: "a", Name: "fra"}, {Node: "b", Name: "twin"}, {Node: "c", Name: "twin"}, {Node: "d", Name: "b"}}
	for given, want := range map[string]string{"fra": "a", "b": "b", "unknown": "unknown", "twin": ""} {
		if got, err := findNode(members, given); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", given, got, err, want)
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
	if code := s.exit(); code != exitFailed {
		t.Fatalf("exit code %d: %s", code, s.err.String())
	}
	cfg := s.nodes[0].cfg
	settings, _ := json.Marshal(cfg.Apps[0].Centrifugo)
	if cfg.Node.Listen != ":9123" || !bytes.Contains(settings, []byte(`"insecure":true`)) || !bytes.Contains(settings, []byte(`"health"`)) {
		t.Errorf("the node listens on %s with %s", cfg.Node.Listen, settings)
	}
	if code, said := asOperator("", "serve", "--client.insecur"); code != exitUsage {
		t.Errorf("a mistyped flag: exit code %d: %s", code, said)
	}
}

func TestRestoreRefusesBadInput(t *testing.T) {
	for input, want := range map[io.Reader]string{nil: "redirect a backup", strings.NewReader("text"): "on standard input"} {
		var out buffer
		dir := t.TempDir()
		code := run([]string{"restore", "-", "--data-dir", dir}, world{stdin: input, stdout: &out, stderr: &out})
		if left, _ := os.ReadDir(dir); code == exitOK || !strings.Contains(out.String(), want) || len(left) > 0 {
			t.Errorf("exit code %d, %d files: %s", code, len(left), out.String())
		}
	}
}

func TestFormatSize(t *testing.T) {
	for size, want := range map[int64]string{0: "0B", 1023: "1023B", 1536: "1.5KB", 5 << 30: "5.0GB", 1 << 52: "4096.0TB"} {
		if got := formatSize(size); got != want {
			t.Errorf("%d: got %s, want %s", size, got, want)
		}
	}
}
