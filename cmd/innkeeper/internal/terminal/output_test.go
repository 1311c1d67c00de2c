package terminal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"innkeeper/cmd/node/config"
)

// reader is the other end of an output. Each write waits for the next outcome.
type reader struct {
	written  bytes.Buffer
	outcomes chan error
}

func (r *reader) Write(p []byte) (int, error) {
	if err := <-r.outcomes; err != nil {
		return 0, err
	}
	return r.written.Write(p)
}

// TestLostLinesAreCounted: a queue that is full and a reader that is gone both leave a note where lines are missing.
func TestLostLinesAreCounted(t *testing.T) {
	r := &reader{outcomes: make(chan error)}
	o := &Output{To: r, note: func(lines uint64) []byte { return fmt.Appendf(nil, "%d lost\n", lines) }}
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
	o.Finish()
	if text := strings.ReplaceAll(r.written.String(), long, "long "); text != "first\n1 lost\nthird\nlong long 3 lost\n" {
		t.Errorf("got %q", text)
	}
}

// TestNoteOfLostLines: the note has the form of the lines around it.
func TestNoteOfLostLines(t *testing.T) {
	for format, want := range map[string]string{"text": "level=WARN msg=\"log lines dropped", "json": `"lines":7}`} {
		o := &Output{To: io.Discard}
		lost := DetachOutput(Env{Stderr: o}, config.Log{Level: "error", Format: format})
		if note := string(o.note(7)); !strings.Contains(note, want) || !strings.HasSuffix(note, "\n") || lost() != 0 {
			t.Errorf("%s: %q", format, note)
		}
		o.Finish()
	}
}
