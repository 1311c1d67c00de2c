package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"innkeeper/cmd/node/config"
)

// reader is the other end of an output. Each write waits for the next outcome.
type reader struct {
	buffer
	outcomes chan error
}

func (r *reader) Write(p []byte) (int, error) {
	if err := <-r.outcomes; err != nil {
		return 0, err
	}
	return r.buffer.Write(p)
}

// TestLostLinesAreCounted: a queue that is full and a reader that is gone both leave a note where lines are missing.
func TestLostLinesAreCounted(t *testing.T) {
	r := &reader{outcomes: make(chan error)}
	o := &output{to: r, note: func(lines uint64) []byte { return fmt.Appendf(nil, "%d lost\n", lines) }}
	o.detach()
	write := func(text string) {
		if n, err := io.WriteString(o, text); n != len(text) || err != nil {
			t.Errorf("wrote %d of %q: %v", n, text, err)
		}
	}
	write("first\n")
	r.outcomes <- nil // the queue is empty
	long := strings.Repeat("x", outputMax/2)
	write("second\n")
	r.outcomes <- errors.New("nobody reads")
	r.outcomes <- errors.New("nobody reads") // the note
	write("third\n")
	for taken := false; !taken; runtime.Gosched() { // and the note before it waits for the reader
		o.mu.Lock()
		taken = len(o.lines) == 0
		o.mu.Unlock()
	}
	for range 4 { // two have room
		write(long)
	}
	write("short\n") // has none either: lines stay in order
	if got := o.lost.Load(); got != 4 {
		t.Errorf("%d lines lost", got)
	}
	close(r.outcomes) // everything is read from now on
	o.finish()
	if text := strings.ReplaceAll(r.String(), long, "long "); text != "first\n1 lost\nthird\nlong long 3 lost\n" {
		t.Errorf("got %q", text)
	}
}

// TestNoteOfLostLines: the note has the form of the lines around it.
func TestNoteOfLostLines(t *testing.T) {
	for format, want := range map[string]string{"text": "level=WARN msg=\"log lines dropped", "json": `"lines":7}`} {
		o := &output{to: io.Discard}
		lost := (world{stderr: o}).serveOutput(config.Log{Level: "error", Format: format})
		if note := string(o.note(7)); !strings.Contains(note, want) || !strings.HasSuffix(note, "\n") || lost() != 0 {
			t.Errorf("%s: %q", format, note)
		}
		o.finish()
	}
}

// serveInto runs a node whose output is a pipe.
func (s site) serveInto(t *testing.T, pipe *os.File) *process {
	t.Helper()
	cmd := itself(t, "", "serve", "--config", s.file, "--log.level", "debug")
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
	if code := p.cmd.ProcessState.ExitCode(); code != exitOK {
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
	if code, said := asOperator("NO=token", "apps", "create", "shop", "--admin", s.admin); code != exitOK {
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
		if code := run(args, world{stdout: &output{to: w}, stderr: &errs}); code != exitOK || errs.Len() > 0 {
			t.Errorf("%q: code %d, %s", args, code, errs.String())
		}
		w.Close()
	}
}
