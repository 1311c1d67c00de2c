package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

const devFileApps = "apps: [{id: shop, keys: [{key: 'shop.root:${SECRET}'}]}]\n"

func devWithFile(t *testing.T, text string, args ...string) *session {
	file := filepath.Join(t.TempDir(), "innkeeper.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return start(t, []string{"SECRET=secret"}, nil, append([]string{"dev", "--config", file, "--listen", "127.0.0.1:0"}, args...)...)
}

func TestDevTakesAFileAndPrintsJSON(t *testing.T) {
	const settings = "node: {listen: '127.0.0.1:1', tls: {cert_file: missing.pem}}\nstate_events: {vacated_delay: 2s}\nlog: {level: debug}\n"
	for _, c := range []struct{ apps, app, key string }{{"", "demo", "demo.root:secret"}, {devFileApps, "shop", ""}} {
		s := devWithFile(t, settings+c.apps, "--json", "--log.level", "error")
		s.await("\n")
		s.signals <- syscall.SIGINT
		s.exit()
		var got struct{ URL, Admin, Key string }
		err := json.Unmarshal([]byte(s.out.String()), &got)
		cfg := s.nodes[0].cfg
		if err != nil || got.URL != "http://"+cfg.Node.Listen || got.Admin != "http://"+cfg.Node.AdminListen || got.Key != c.key {
			t.Errorf("the output is %s: %v", s.out.String(), err)
		}
		if len(cfg.Apps) != 1 || cfg.Apps[0].ID != c.app || cfg.StateEvents.VacatedDelay != 2*time.Second || cfg.Log.Level != "error" {
			t.Errorf("the configuration is %+v", cfg)
		}
	}
}

func TestDevRefusesWhatItsFileContradicts(t *testing.T) {
	for want, s := range map[string]*session{
		"--webhook":    devWithFile(t, devFileApps, "--webhook", "http://127.0.0.1:9/e"),
		"vacated_dely": devWithFile(t, "state_events: {vacated_dely: 2s}"),
	} {
		if s.exit() == terminal.ExitOK {
			t.Errorf("%s was accepted", want)
		}
		wantParts(t, "the error", s.err.String(), want)
	}
}
