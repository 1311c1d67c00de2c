// Package rawsocket reads and writes sockets without notifying Go's scheduler.
//
// Package syscall announces every system call to the scheduler, since it may block. In a process that is idle between messages, each
// announcement wakes the scheduler's monitor thread (sysmon), which then polls every 20 µs until the process is idle again. That took a seventh
// of the CPU of nodes that serve small channels. Reading and writing a non-blocking socket takes microseconds, so the scheduler need not know.
//
// Only calls that cannot block may be made this way: a blocked thread would keep its processor and delay the garbage collector.
//
// Start reading with [Conn].
package rawsocket

import (
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
)

// Supported is false on Windows, where Go uses overlapped I/O instead of non-blocking sockets. Callers then use the net.Conn.
const Supported = runtime.GOOS != "windows"

// Conn is a TCP connection that reads and writes without notifying the scheduler. One difference to net.TCPConn: a write after the deadline
// succeeds if the socket has room.
type Conn struct {
	*net.TCPConn
	rc syscall.RawConn

	reading sync.Mutex
	in      []byte                // argument of try
	got     int                   // result of try
	failed  error                 // likewise
	try     func(fd uintptr) bool // allocated once

	writing sync.Mutex
	out     Writer
	eager   bool   // see NeverBlock
	rest    []byte // accepted by Write, and not yet written
}

// New wraps a TCP connection. It returns other connections unchanged.
func New(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok || !Supported {
		return c
	}
	rc, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	conn := &Conn{TCPConn: tcp, rc: rc}
	conn.try = conn.tryRead
	return conn
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	c.reading.Lock()
	defer c.reading.Unlock()
	c.in, c.got, c.failed = b, 0, nil
	err := c.rc.Read(c.try)
	c.in = nil
	switch {
	case err != nil:
		return 0, err // as net.TCPConn has it
	case c.failed != nil:
		return 0, c.wrap("read", c.failed)
	case c.got == 0:
		return 0, io.EOF
	}
	return c.got, nil
}

// tryRead returns false if there is nothing to read yet, and the caller has to wait.
func (c *Conn) tryRead(fd uintptr) bool {
	n, err := Read(int(fd), c.in)
	if errors.Is(err, syscall.EAGAIN) {
		return false
	}
	c.got, c.failed = max(n, 0), err
	return true
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	n := 0
	if len(c.rest) == 0 {
		var err error
		if n, err = c.out.Write(c.rc, b); err != nil {
			return n, c.wrap("write", err)
		}
		if n == len(b) {
			return n, nil
		}
	}
	if c.eager {
		c.rest = append(c.rest, b[n:]...)
		return len(b), nil
	}
	if err := c.flush(); err != nil {
		return n, err
	}
	more, err := c.TCPConn.Write(b[n:]) // blocks until there is room
	return n + more, err
}

// NeverBlock calls write, during which Write does not block: what the socket does not accept is kept for Flush. It reports whether there is any.
// The caller must be the only one that writes.
func (c *Conn) NeverBlock(write func() error) (rest bool, err error) {
	c.setEager(true)
	err = write()
	return c.setEager(false), err
}

func (c *Conn) setEager(eager bool) (rest bool) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.eager = eager
	return len(c.rest) > 0
}

// Flush writes what NeverBlock has kept, and blocks until there is room. The next Write does the same.
func (c *Conn) Flush() error {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.flush()
}

func (c *Conn) flush() error {
	if len(c.rest) == 0 {
		return nil
	}
	_, err := c.TCPConn.Write(c.rest)
	c.rest = nil
	return err
}

func (c *Conn) wrap(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// Writer writes to sockets without blocking. It is not safe for concurrent use.
type Writer struct {
	// The arguments and results of attempt, which is passed to RawConn.Control without an allocation per call.
	attempt func(fd uintptr)
	buf     []byte
	n       int
	err     error
}

// Write tries once. If the socket is full, it returns 0 and no error.
//
// It uses RawConn.Control, not Write, which would prepare the poller for a wait that never comes: 4 % of a delivery. Control takes no write lock
// either, so a socket must have one writer at a time.
func (w *Writer) Write(rc syscall.RawConn, buf []byte) (n int, err error) {
	if w.attempt == nil {
		w.attempt = func(fd uintptr) { w.n, w.err = Write(int(fd), w.buf) }
	}
	w.buf, w.n, w.err = buf, 0, nil
	err = rc.Control(w.attempt)
	n, w.buf = max(w.n, 0), nil
	switch {
	case err != nil:
		return n, err
	case w.err == nil, errors.Is(w.err, syscall.EAGAIN):
		return n, nil
	}
	return n, os.NewSyscallError("write", w.err)
}

// again repeats a call that a signal interrupted.
func again(call func(int, []byte) (int, error), fd int, b []byte) (int, error) {
	for {
		if n, err := call(fd, b); err != syscall.EINTR {
			return max(n, 0), err
		}
	}
}
