package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestHealth: the health check finds the node by the configuration of its environment, and says why it is unhealthy.
func TestHealth(t *testing.T) {
	ready := serveOn(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, `{"ready":true,"reasons":[]}`)
	})).Listener.Addr().String()
	waits := serveOn(t, "127.0.0.1", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			w.WriteHeader(http.StatusServiceUnavailable)
			io.WriteString(w, `{"ready":false,"reasons":["no leader is known","it rains"]}`)
		}
	})).Listener.Addr().String()
	_, port, _ := strings.Cut(ready, ":")
	file := filepath.Join(t.TempDir(), "n.yaml")
	if err := os.WriteFile(file, []byte("node: {admin_listen: '0.0.0.0:"+port+"'}\napps: [{id: demo, keys: [{key: 'demo.a:b'}]}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		variable string
		args     []string
		code     int
		want     string
	}{
		"configuration file":                 {"INNKEEPER_CONFIG=" + file, nil, terminal.ExitOK, "healthy"},
		"variable":                           {"INNKEEPER_NODE_ADMIN_LISTEN=:" + port, nil, terminal.ExitOK, "healthy"},
		"variable of the commands":           {"INNKEEPER_ADMIN=" + ready, nil, terminal.ExitOK, "healthy"},
		"not ready":                          {"", []string{"--admin", waits}, terminal.ExitRefused, "innkeeper: not ready: no leader is known; it rains"},
		"alive":                              {"", []string{"--live", "--admin", waits}, terminal.ExitOK, "healthy"},
		"nobody":                             {"INNKEEPER_NODE_ADMIN_LISTEN=127.0.0.1:1", nil, terminal.ExitRefused, "innkeeper: the node does not answer: "},
		"flag before the variable, as usual": {"INNKEEPER_NODE_ADMIN_LISTEN=127.0.0.1:1", []string{"--admin", ready}, terminal.ExitOK, "healthy"},
	} {
		if code, said := asOperator(c.variable, append([]string{"health"}, c.args...)...); code != c.code || !strings.HasPrefix(said, c.want) {
			t.Errorf("%s: code %d: %s", name, code, said)
		}
	}
}
