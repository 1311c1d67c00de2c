package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/innkeeper/internal/terminal"
)

// serveInto runs a node whose output is a pipe.
func (s site) serveInto(t *testing.T, pipe *os.File) *process {
	t.Helper()
	cmd := itself(t, "", "serve", openAdmin, "--config", s.file, "--log.level", "debug")
	cmd.Stdout, cmd.Stderr = pipe, pipe
	return launch(t, cmd)
}

// stops sends SIGTERM, which must end the node in an orderly way.
func (p *process) stops() { p.t.Helper(); p.ends(syscall.SIGTERM) }

// ends sends a signal, which must end the process in an orderly way.
func (p *process) ends(signal os.Signal) {
	p.t.Helper()
	p.cmd.Process.Signal(signal)
	select {
	case <-p.done:
	case <-time.After(patience):
		p.t.Fatalf("%v does not end it: %s", signal, &p.err)
	}
	if code := p.cmd.ProcessState.ExitCode(); code != terminal.ExitOK {
		p.t.Errorf("ended with %v: %s", p.cmd.ProcessState, &p.err)
	}
}

// TestReaderOfTheLogEnds: a node serves on when nobody reads its log any more, and says how many lines it has lost.
func TestReaderOfTheLogEnds(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	p := s.serveInto(t, w).ready(s)
	w.Close()
	s.attach(t, "chat:a")
	res, err := http.Get("http://" + s.admin + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	if _, count, ok := strings.Cut(string(text), "\ninnkeeper_lost_log_lines_total "); !ok || strings.HasPrefix(count, "0") {
		t.Errorf("no lost lines in the metrics: %.20s", count)
	}
	p.stops()
}

// TestReaderOfTheLogIsStuck: neither requests nor signals wait for it.
func TestReaderOfTheLogIsStuck(t *testing.T) {
	t.Parallel()
	s := newSite(t, filepath.Join(t.TempDir(), "data"))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	size, _, errno := syscall.Syscall(syscall.SYS_FCNTL, w.Fd(), syscall.F_GETPIPE_SZ, 0)
	if errno != 0 {
		t.Fatal(errno)
	}
	if _, err := w.Write(make([]byte, size)); err != nil { // full from now on
		t.Fatal(err)
	}
	p := s.serveInto(t, w).ready(s)
	s.attach(t, "chat:a")
	if code, said := asOperator("NO=token", "apps", "create", "shop", "--admin", s.admin); code != terminal.ExitOK {
		t.Errorf("code %d: %s", code, said)
	}
	p.stops()
}

// TestReaderOfHelpGoes: "innkeeper serve --help | head -3" is no wrong command line.
func TestReaderOfHelpGoes(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"serve", "--help"}, {"--version"}, nil} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		r.Close()
		var errs strings.Builder
		if code := run(args, terminal.Env{Stdout: &terminal.Output{To: w}, Stderr: &errs}); code != terminal.ExitOK || errs.Len() > 0 {
			t.Errorf("%q: code %d, %s", args, code, errs.String())
		}
		w.Close()
	}
}
