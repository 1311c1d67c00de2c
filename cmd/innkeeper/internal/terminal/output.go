package terminal

import (
	"errors"
	"io"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// outputMax bounds the bytes that wait for the reader of an output.
	outputMax = 1 << 20
	// outputFlush is how long the end of the process waits for a reader.
	outputFlush = time.Second
)

// ErrReaderGone ends a command whose output was closed by its reader, such as "| head". It is not a failure.
var ErrReaderGone = errors.New("the output was closed")

// Output is standard output or standard error. At first it writes directly, as short-lived commands require. After
// detach no write blocks or fails: a node serves on while the reader of its log is stuck or gone. What cannot be written
// is dropped and counted, and a note in its place says how much is missing.
type Output struct {
	To   io.Writer
	note func(lines uint64) []byte // set before detach; nil writes none
	lost atomic.Uint64

	mu       sync.Mutex
	changed  *sync.Cond // nil until detach
	lines    [][]byte
	size     int
	missed   uint64 // dropped after lines
	finished bool
	done     chan struct{} // closed when all was written after finish
}

// Write implements io.Writer. A call is what is dropped at once, so a line must be written by one call.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.changed == nil {
		n, err := o.To.Write(p)
		if isBrokenPipe(err) {
			err = ErrReaderGone
		}
		return n, err
	}
	// After the first line without room all are dropped until the queue was taken: lines stay in order and gaps are few.
	if o.missed > 0 || o.size+len(p) > outputMax || o.finished {
		o.missed++
		o.lost.Add(1)
		return len(p), nil
	}
	o.lines = append(o.lines, append([]byte(nil), p...))
	o.size += len(p)
	o.changed.Signal()
	return len(p), nil
}

// detach puts a queue between the process and its reader. It is called before anything else writes.
func (o *Output) detach() {
	signal.Ignore(syscall.SIGPIPE) // else a write without a reader ends the process
	o.changed, o.done = sync.NewCond(&o.mu), make(chan struct{})
	go o.run()
}

// run writes what waits until finish.
func (o *Output) run() {
	defer close(o.done)
	var owed uint64 // lines whose loss was not written yet
	for {
		lines, missed, finished := o.take()
		for _, line := range lines {
			if owed = o.tell(owed); owed == 0 {
				if _, err := o.To.Write(line); err == nil {
					continue
				}
			}
			owed++
			o.lost.Add(1)
		}
		owed = o.tell(owed + missed)
		if finished {
			return
		}
	}
}

// take waits for lines and takes them all.
func (o *Output) take() (lines [][]byte, missed uint64, finished bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.lines) == 0 && o.missed == 0 && !o.finished {
		o.changed.Wait()
	}
	lines, missed = o.lines, o.missed
	o.lines, o.size, o.missed = nil, 0, 0
	return lines, missed, o.finished
}

// tell writes how many lines are missing, and returns how many are still to be told.
func (o *Output) tell(owed uint64) uint64 {
	if owed == 0 || o.note == nil {
		return 0
	}
	if _, err := o.To.Write(o.note(owed)); err != nil {
		return owed
	}
	return 0
}

// Finish waits until all was written, but not for long. Later writes are dropped.
func (o *Output) Finish() {
	o.mu.Lock()
	detached := o.changed != nil
	if o.finished = true; detached {
		o.changed.Signal()
	}
	o.mu.Unlock()
	if !detached {
		return
	}
	select {
	case <-o.done:
	case <-time.After(outputFlush):
	}
}
