package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"innkeeper/cluster/secure"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestDevStopsQuietly: nodes that are stopped together have nothing to say about each other.
func TestDevStopsQuietly(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { devStopsQuietly(t) })
	t.Run("with a secret", func(t *testing.T) { devStopsQuietly(t, "--cluster.secrets", secure.NewSecret()) })
}

func devStopsQuietly(t *testing.T, flags ...string) {
	p := program(t, append([]string{"dev", "--nodes", "3", "--listen", "127.0.0.1:0"}, flags...)...)
	p.says("Stop with Ctrl-C")
	before := len(p.err.String())
	p.ends(syscall.SIGINT)
	if said := p.err.String()[before:]; strings.Contains(said, "level=") {
		t.Errorf("on its way out it says:\n%s", said)
	}
}

// TestShortTakeoverIsNoWarning: a node that takes over partitions is not ready for a moment. Only one that stays so warns.
func TestShortTakeoverIsNoWarning(t *testing.T) {
	file := filepath.Join(t.TempDir(), "n.yaml")
	if err := os.WriteFile(file, []byte(`apps: [{id: demo, keys: [{key: "demo.root:secret"}]}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	looks := 0
	s := start(t, nil, func(n *fakeNode) {
		n.state = func() error {
			if looks++; looks == 2 || looks == 3 || looks > 5 {
				return errors.New("partitions are being rebuilt")
			}
			return nil
		}
	}, "serve", "--config", file)
	until(t, "warning", func() bool { return strings.Contains(s.err.String(), "level=WARN") })
	s.signals <- syscall.SIGTERM
	if code := s.exit(); code != terminal.ExitOK {
		t.Errorf("exit code %d", code)
	}
	text := s.err.String()
	if strings.Count(text, "level=WARN") != 1 || strings.Count(text, "msg=ready") != 2 || strings.Index(text, "level=WARN") < strings.LastIndex(text, "msg=ready") {
		t.Errorf("it says:\n%s", text)
	}
}
