package eventstream

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

// ackWithin is how long the client's kernel has to acknowledge a keepalive. It is below the time between two pings.
const ackWithin = 10 * time.Second

// socket is the connection between the gateway and a stream as the gateway sees it: a net.Conn whose Write turns frames into
// events for the client, and whose Read yields the frames that the stream sends on the client's behalf.
type socket struct {
	stream *stream
	remote addr
	acked  func(within time.Duration) bool // whether the client has acknowledged something within that time; may be nil
	within time.Duration

	wake chan struct{} // has one element when Read has to look again
	done chan struct{} // closed by Close
	once sync.Once

	mu       sync.Mutex
	in       []byte    // frames not read yet
	gone     bool      // no more frames follow
	deadline time.Time // of Read
	look     time.Time // when to see whether the last ping was acknowledged; zero: it is settled
	ping     []byte    // its payload
}

var _ net.Conn = (*socket)(nil)

// addr is the client's address as the HTTP server gives it.
type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

func newSocket(s *stream, remote string, acked func(time.Duration) bool, within time.Duration) *socket {
	return &socket{stream: s, remote: addr(remote), acked: acked, within: within, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

// change has Read look again after f changed the state.
func (s *socket) change(f func()) {
	s.mu.Lock()
	f()
	s.mu.Unlock()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// send queues a frame for the gateway.
func (s *socket) send(op byte, payload []byte) {
	s.change(func() { s.in = appendFrame(s.in, op, payload) })
}

// hangUp tells the gateway that the client is gone.
func (s *socket) hangUp() { s.change(func() { s.in, s.gone = nil, true }) }

// Read implements net.Conn.
func (s *socket) Read(p []byte) (int, error) {
	for {
		n, until, err := s.take(p)
		if n > 0 || err != nil {
			return n, err
		}
		var expired <-chan time.Time
		var t *time.Timer
		if !until.IsZero() {
			t = time.NewTimer(time.Until(until))
			expired = t.C
		}
		select {
		case <-s.wake:
		case <-expired:
		}
		if t != nil {
			t.Stop()
		}
	}
}

// take reads what there is, or says until when to wait for more; zero is without a limit.
func (s *socket) take(p []byte) (n int, until time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if !s.look.IsZero() && !now.Before(s.look) {
		s.look = time.Time{}
		if s.acked(s.within) {
			s.in = appendFrame(s.in, opPong, s.ping)
		}
	}
	switch {
	case len(s.in) > 0:
		n = copy(p, s.in)
		if s.in = s.in[n:]; len(s.in) == 0 {
			s.in = nil
		}
		return n, until, nil
	case s.gone:
		return 0, until, io.EOF
	case !s.deadline.IsZero() && !now.Before(s.deadline):
		return 0, until, os.ErrDeadlineExceeded
	}
	until = s.deadline
	if !s.look.IsZero() && (until.IsZero() || s.look.Before(until)) {
		until = s.look
	}
	return 0, until, nil
}

// Write implements net.Conn. It waits until the HTTP server has taken the events.
func (s *socket) Write(b []byte) (int, error) {
	ping, err := s.stream.write(b)
	if err != nil {
		return 0, err
	}
	switch {
	case ping == nil:
	case s.acked == nil:
		s.send(opPong, ping)
	default:
		s.change(func() { s.look, s.ping = time.Now().Add(s.within), ping })
	}
	return len(b), nil
}

// CloseWrite tells that the gateway has sent everything. It waits for the client to close, which a stream does at once.
func (s *socket) CloseWrite() error {
	s.hangUp()
	return nil
}

// Close implements net.Conn.
func (s *socket) Close() error {
	s.once.Do(func() { close(s.done) })
	s.hangUp()
	return nil
}

// LocalAddr implements net.Conn.
func (s *socket) LocalAddr() net.Addr { return addr("eventstream") }

// RemoteAddr implements net.Conn.
func (s *socket) RemoteAddr() net.Addr { return s.remote }

// SetDeadline implements net.Conn.
func (s *socket) SetDeadline(t time.Time) error {
	s.SetReadDeadline(t)
	return s.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (s *socket) SetReadDeadline(t time.Time) error {
	s.change(func() { s.deadline = t })
	return nil
}

// SetWriteDeadline implements net.Conn. It is the deadline of the client's socket.
func (s *socket) SetWriteDeadline(t time.Time) error { return s.stream.setDeadline(t) }

// upgrade is the answer to a WebSocket handshake whose connection is a stream's socket.
type upgrade struct {
	socket *socket
	header http.Header
	taken  bool // the gateway has the socket
}

func (u *upgrade) Header() http.Header         { return u.header }
func (u *upgrade) WriteHeader(int)             {}
func (u *upgrade) Write(b []byte) (int, error) { return len(b), nil }

// Hijack implements http.Hijacker.
func (u *upgrade) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	u.taken = true
	return u.socket, bufio.NewReadWriter(bufio.NewReader(u.socket), bufio.NewWriter(u.socket)), nil
}
