package logmux

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// reader receives the output after resume is closed, and records the reported losses.
type reader struct {
	resume chan struct{}
	err    error
	text   bytes.Buffer

	mu      sync.Mutex
	lost    map[string]int
	reports int
}

func start() (*reader, *Mux) {
	r := &reader{resume: make(chan struct{}), lost: map[string]int{}}
	return r, New(r, func(source string, lines int) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.lost[source] += lines
		r.reports++
	})
}

func (r *reader) Write(p []byte) (int, error) {
	if <-r.resume; r.err != nil {
		return 0, r.err
	}
	return r.text.Write(p)
}

func write(m *Mux, source string, lines, size int) {
	padding := strings.Repeat("x", size)
	for i := range lines {
		m.Add(source, fmt.Appendf(nil, "%s %06d %s\n", source, i, padding))
	}
}

func TestOnlyNoisySourcesLoseLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := start()
		sent := map[string]int{"quiet": 200}
		for i := range 12 { // each takes half of what is left, until only the reserves remain
			source := fmt.Sprint("noisy", i)
			sent[source] = 1500
			write(m, source, 1500, 8000)
		}
		write(m, "quiet", 200, 100)
		m.AddImportant("noisy0", []byte("noisy0 999999 important\n"))
		sent["noisy0"]++
		close(r.resume)
		m.Close(time.Second)

		got, last, total, quietEnd := map[string]int{}, map[string]string{}, 0, 0
		for line := range strings.Lines(r.text.String()) {
			source, rest, _ := strings.Cut(line, " ")
			if rest <= last[source] {
				t.Fatalf("%s is out of order at %.6s", source, rest)
			}
			got[source]++
			if last[source], total = rest, total+1; source == "quiet" {
				quietEnd = total
			}
		}
		for source, n := range sent {
			if got[source]+r.lost[source] != n || (r.lost[source] == 0) != (source == "quiet") {
				t.Errorf("%s: %d of %d lines arrived, and %d were reported as lost", source, got[source], n, r.lost[source])
			}
		}
		if quietEnd > 400 || r.text.Len() > maxBytes || last["noisy0"] != "999999 important\n" {
			t.Errorf("the quiet source ended at line %d, %d bytes were queued, and the last line of noisy0 is %.20q", quietEnd, r.text.Len(), last["noisy0"])
		}
	})
}

func TestFailingWriterIsReportedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := start()
		r.err = errors.New("broken pipe")
		close(r.resume)
		for range 100 {
			write(m, "a", 1, 10)
			synctest.Wait()
		}
		if m.Close(time.Second); r.lost[""] != 100 || r.reports != 2 {
			t.Errorf("%d reports of %v, want 2 reports of 100 lines", r.reports, r.lost)
		}
	})
}

func TestCloseReportsWhatAStuckWriterMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, m := start()
		defer close(r.resume)
		write(m, "a", 1, 10)
		synctest.Wait()
		write(m, "a", 7, 10)
		if m.Close(time.Second); r.lost["a"] != 7 {
			t.Errorf("lost %v, want 7 lines", r.lost)
		}
	})
}
