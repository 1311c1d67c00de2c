// Package logmux writes the lines of many sources to one writer, and never blocks a source.
//
// Each source has its own queue, and the queues are served round-robin. When the writer is too slow, only the sources with the largest
// backlogs lose lines, and every lost line is reported.
package logmux

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// sharedBytes is divided by dynamic thresholds: a source may queue as many bytes as remain free.
	sharedBytes = 16 << 20
	// reservedBytes is what each source may queue when others have used the shared bytes.
	reservedBytes = 64 << 10
	// maxBytes bounds all queues together.
	maxBytes = 2 * sharedBytes
	// turnBytes is what a source writes in one turn, unless a line is longer. Writes of this size to a pipe are atomic.
	turnBytes = 4096
	// reportFailuresEvery limits the reports about a writer that fails.
	reportFailuresEvery = time.Minute
)

// Mux is safe for concurrent use.
type Mux struct {
	to   io.Writer
	lost func(source string, lines int)
	done chan struct{}

	mu      sync.Mutex
	changed *sync.Cond
	queues  map[string]*queue // those with lines to write or a loss to report
	turns   []*queue
	size    int
	closed  bool
}

type queue struct {
	source  string
	lines   bytes.Buffer
	dropped int // not yet reported
	written int // bytes since the first of those was dropped
}

// New starts a Mux. It calls lost, without holding a lock, for lines that it dropped or failed to write. The source is empty if the
// count covers several.
func New(to io.Writer, lost func(source string, lines int)) *Mux {
	m := &Mux{to: to, lost: lost, done: make(chan struct{}), queues: map[string]*queue{}}
	m.changed = sync.NewCond(&m.mu)
	go m.run()
	return m
}

// Add queues a line, which must end with a line break. It drops the line if the source has used its share.
func (m *Mux) Add(source string, line []byte) { m.add(source, line, false) }

// AddImportant is like Add, but ignores the source's share.
func (m *Mux) AddImportant(source string, line []byte) { m.add(source, line, true) }

func (m *Mux) add(source string, line []byte, important bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.queues[source]
	if q == nil {
		if m.size >= maxBytes {
			source = "" // sources that hold only a count must not accumulate
		}
		if q = m.queues[source]; q == nil {
			q = &queue{source: source}
			m.queues[source], m.turns = q, append(m.turns, q)
			m.changed.Signal()
		}
	}
	if m.size >= maxBytes || !important && q.lines.Len() >= max(reservedBytes, sharedBytes-m.size) {
		q.dropped++
		return
	}
	q.lines.Write(line)
	m.size += len(line)
}

func (m *Mux) run() {
	defer close(m.done)
	var (
		chunk    []byte
		failed   int // lines that the writer refused, and that were not yet reported
		reported time.Time
	)
	for q := m.next(&chunk); q != nil; q = m.next(&chunk) {
		n := 0
		if len(chunk) > 0 {
			n, _ = m.to.Write(chunk)
		}
		if dropped := m.endTurn(q, len(chunk)); dropped > 0 {
			m.lost(q.source, dropped)
		}
		if failed += bytes.Count(chunk[n:], []byte("\n")); failed > 0 && time.Since(reported) >= reportFailuresEvery {
			m.lost("", failed)
			failed, reported = 0, time.Now()
		}
	}
	if failed > 0 {
		m.lost("", failed)
	}
}

// next waits for a queue, and moves its next lines to chunk. It returns nil when the Mux is closed and empty.
func (m *Mux) next(chunk *[]byte) *queue {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.turns) == 0 {
		if m.closed {
			return nil
		}
		m.changed.Wait()
	}
	q := m.turns[0]
	m.turns[0], m.turns = nil, m.turns[1:]
	all := q.lines.Bytes()
	n := bytes.LastIndexByte(all[:min(len(all), turnBytes)], '\n') + 1
	if n == 0 {
		n = bytes.IndexByte(all, '\n') + 1
	}
	*chunk = append((*chunk)[:0], q.lines.Next(n)...)
	m.size -= n
	return q
}

// endTurn returns the number of lost lines to report now: when the queue is empty, and after each megabyte of a source that never pauses.
func (m *Mux) endTurn(q *queue, written int) (lost int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if q.dropped > 0 {
		q.written += written
	}
	if q.lines.Len() == 0 || q.written >= 1<<20 {
		lost, q.dropped, q.written = q.dropped, 0, 0
	}
	if q.lines.Len() == 0 {
		delete(m.queues, q.source)
	} else {
		m.turns = append(m.turns, q)
	}
	return lost
}

// Close waits until all lines are written. After the timeout, it discards the rest and reports it as lost. A write that is blocked then
// keeps its goroutine until it returns.
func (m *Mux) Close(timeout time.Duration) {
	m.mu.Lock()
	m.closed = true
	m.changed.Signal()
	m.mu.Unlock()
	select {
	case <-m.done:
		return
	case <-time.After(timeout):
	}
	lost := map[string]int{}
	m.mu.Lock()
	for source, q := range m.queues {
		lost[source] = q.dropped + bytes.Count(q.lines.Bytes(), []byte("\n"))
		q.lines, q.dropped = bytes.Buffer{}, 0
	}
	m.size = 0
	m.mu.Unlock()
	for source, lines := range lost {
		if lines > 0 {
			m.lost(source, lines)
		}
	}
}
