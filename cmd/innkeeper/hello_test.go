package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"innkeeper/cmd/innkeeper/internal/apiclient"
	"innkeeper/cmd/innkeeper/internal/terminal"
)

// TestDevNamesItself has a context and a key in force that belong to another cluster.
func TestDevNamesItself(t *testing.T) {
	s := start(t, []string{"INNKEEPER_KEY=other.root:secret"}, nil, "dev", "--listen", "127.0.0.1:0")
	s.await("Stop with Ctrl-C")
	for _, command := range []string{"subscribe", "publish chat:hello hello"} {
		if want := command + " --url http://" + s.nodes[0].cfg.Node.Listen + " --key " + apiclient.DevKey + "\n"; !strings.Contains(s.out.String(), want) {
			t.Errorf("%q is missing in: %s", want, s.out.String())
		}
	}
	s.signals <- syscall.SIGTERM
	s.exit()
}

// TestRefusedStartKeepsNoPlace starts on a port in use. The directory can then begin with fewer nodes.
func TestRefusedStartKeepsNoPlace(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dir := t.TempDir()
	s := start(t, nil, nil, "dev", "--nodes", "3", "--data-dir", dir, "--listen", l.Addr().String())
	if code := s.exit(); code != terminal.ExitRefused {
		t.Errorf("exit code %d: %s", code, s.err.String())
	}
	if _, err := os.Stat(filepath.Join(dir, devStateFile)); !os.IsNotExist(err) {
		t.Errorf("%s was written: %v", devStateFile, err)
	}
}
