package ws

import (
	"bytes"
	"io"
	"net"
	"sync"
	"syscall"

	"innkeeper/cluster/rawsocket"
)

// diverter is a connection below TLS that can pass what TLS writes to a function instead of the socket.
type diverter interface {
	net.Conn
	Divert(write func([]byte) (int, error))
	NetConn() net.Conn
}

// tlsWriter makes non-blocking writes possible through crypto/tls, which cannot resume a partial write. It sits between TLS and the
// socket, accepts every record, and keeps what the socket does not accept at once. The records of one write leave in one system call.
type tlsWriter struct {
	rc     syscall.RawConn
	socket net.Conn

	mu      sync.Mutex
	buf     []byte // records for the socket
	claimed bool   // send or drain is active and will write buf
}

// divertTLS installs a tlsWriter below conn. It returns nil if conn has no diverter or no socket. Nothing may write to conn meanwhile.
func divertTLS(conn net.Conn) *tlsWriter {
	for {
		if d, ok := conn.(diverter); ok {
			socket, ok := d.NetConn().(syscall.Conn)
			if !ok || !rawsocket.Supported {
				return nil
			}
			rc, err := socket.SyscallConn()
			if err != nil {
				return nil
			}
			w := &tlsWriter{rc: rc, socket: d.NetConn()}
			d.Divert(w.collect)
			return w
		}
		layer, ok := conn.(interface{ NetConn() net.Conn })
		if !ok {
			return nil
		}
		conn = layer.NetConn()
	}
}

// collect receives records from TLS: during send, and during reads for alerts and key updates.
func (w *tlsWriter) collect(records []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buf = append(w.buf, records...)
	if w.claimed {
		return len(records), nil
	}
	b := GetBatch()
	defer b.Release()
	n, err := b.raw.Write(w.rc, w.buf)
	if w.buf = w.buf[n:]; len(w.buf) == 0 {
		w.buf = nil
	}
	return len(records), err
}

// send encrypts plaintext and writes what the socket accepts now. Unless that was everything, the caller must call drain.
func (w *tlsWriter) send(tls io.Writer, b *Batch, plaintext []byte) (complete bool, err error) {
	w.mu.Lock()
	w.claimed = true
	w.buf = append(b.records[:0], w.buf...)
	w.mu.Unlock()
	_, err = tls.Write(plaintext)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.claimed = false
	records, n := w.buf, 0
	if err == nil {
		n, err = b.raw.Write(w.rc, records)
	}
	w.buf = nil
	if complete = n == len(records); !complete {
		w.buf = bytes.Clone(records[n:])
	}
	if b.records = records[:0]; cap(records) > 2*maxWriteBytes {
		b.records = nil
	}
	return complete, err
}

// drain blocks until the socket has accepted all records. It must not run concurrently with send.
func (w *tlsWriter) drain() error {
	for {
		w.mu.Lock()
		buf := w.buf
		w.buf, w.claimed = nil, len(buf) > 0
		w.mu.Unlock()
		if len(buf) == 0 {
			return nil
		}
		if _, err := w.socket.Write(buf); err != nil {
			return err // claimed stays set, because nothing may follow a partial record
		}
	}
}
