package resources

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"innkeeper/actor/std/stack"
	"innkeeper/transport/errcode"
)

const (
	// refusingMax is how many refused sockets are kept until their client has read the answer. Each uses a descriptor of the
	// reserve for refusingFor at most; others are closed right behind the answer, which their client may then not see.
	refusingMax = 16
	refusingFor = time.Second
)

// Listener admits sockets by a gate. One that is refused is answered with HTTP status 503 and closed, whatever it is about
// to ask.
type Listener struct {
	net.Listener
	Gate Gate
	// Opened and Closed count the sockets that were admitted; nil counts nothing.
	Opened, Closed func()
	// Above makes what lies over the listener, such as TLS, so that refused sockets are answered over it, too. Nil: nothing.
	Above func(net.Listener) net.Listener

	mu       sync.Mutex
	refusing int // guarded by mu
	answers  sync.WaitGroup
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if r := l.Gate.Admit(Socket, 0); r != nil {
			l.refuse(c, r)
			continue
		}
		if l.Opened != nil {
			l.Opened()
		}
		return counted(c, l.Closed), nil
	}
}

// single is a listener with one connection.
type single struct{ net.Conn }

func (s single) Accept() (net.Conn, error) { return s.Conn, nil }
func (s single) Addr() net.Addr            { return s.LocalAddr() }

// Close implements net.Listener. It waits for the answers under way, which have refusingFor.
func (l *Listener) Close() error {
	err := l.Listener.Close()
	l.answers.Wait()
	return err
}

func (l *Listener) refuse(c net.Conn, r *Refusal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.SetDeadline(time.Now().Add(refusingFor))
	if l.refusing == refusingMax {
		if l.Above == nil {
			answer(c, r) // does not wait: nothing was written to this socket before
		}
		c.Close()
		return
	}
	l.refusing++
	l.answers.Go(func() {
		if l.Above != nil {
			socket := c
			defer time.AfterFunc(refusingFor, func() { socket.Close() }).Stop() // what lies over it may set deadlines of its own
			if over, err := l.Above(single{c}).Accept(); err == nil {
				c = over
			}
		}
		// Go's client takes an answer that is there before its request for noise.
		end := time.Now().Add(refusingFor)
		c.SetReadDeadline(end.Add(-refusingFor / 4))
		c.Read(make([]byte, 1))
		c.SetReadDeadline(end)
		answer(c, r)
		linger(c)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.refusing--
	})
}

// answer says why the socket is refused.
func answer(c net.Conn, r *Refusal) {
	body := fmt.Sprintf(`{"error":{"message":%s,"code":%d,"statusCode":%d}}`, strconv.Quote(r.Error()), errcode.Busy, http.StatusServiceUnavailable)
	fmt.Fprintf(c, "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nContent-Length: %d\r\nRetry-After: %s\r\n"+
		"Cache-Control: no-store\r\nAccess-Control-Allow-Origin: *\r\nX-Ably-Errorcode: %d\r\nX-Ably-Errormessage: %s\r\nConnection: close\r\n\r\n%s",
		len(body), r.Seconds(), errcode.Busy, r.Error(), body)
}

// linger reads what the client sends until it closes: a socket that is closed with unread data is reset, and its client may
// lose the answer.
func linger(c net.Conn) {
	defer c.Close()
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		half.CloseWrite()
		io.Copy(io.Discard, c)
	}
}

// counted calls closed once when the socket is closed. It keeps what a TCP socket can do beyond net.Conn, which the gateway
// and event streams use.
func counted(c net.Conn, closed func()) net.Conn {
	if closed == nil {
		return c
	}
	if tcp, ok := c.(*net.TCPConn); ok {
		return &tcpConn{TCPConn: tcp, closed: closed}
	}
	return &conn{Conn: c, closed: closed}
}

type tcpConn struct {
	*net.TCPConn
	once   sync.Once
	closed func()
}

// LocalAddr is the first method that net/http calls on a connection's new goroutine, where growing the stack is cheapest.
func (c *tcpConn) LocalAddr() net.Addr {
	stack.Grow()
	return c.TCPConn.LocalAddr()
}

// TCP returns the socket, for reading and writing. Only Close ends the admission.
func (c *tcpConn) TCP() *net.TCPConn { return c.TCPConn }

func (c *tcpConn) Close() error {
	defer c.once.Do(c.closed)
	return c.TCPConn.Close()
}

type conn struct {
	net.Conn
	once   sync.Once
	closed func()
}

func (c *conn) Close() error {
	defer c.once.Do(c.closed)
	return c.Conn.Close()
}
