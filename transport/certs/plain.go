package certs

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// Listen serves TLS on the connections of a listener, each with the configuration that the function returns for it, and answers
// clients that speak HTTP without TLS. Connections are of the type *tls.Conn.
func Listen(l net.Listener, choose func(*tls.ClientHelloInfo) (*tls.Config, error)) net.Listener {
	return tls.NewListener(listener{l}, &tls.Config{GetConfigForClient: choose})
}

// listener answers clients that speak HTTP without TLS. net/http has an answer too, which a client does not get that has sent
// more than fits into one read: the kernel resets connections that are closed with unread data.
type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

type conn struct {
	net.Conn
	begun    bool          // owned by the reader
	diverted io.ReadWriter // replaces Conn for reads and writes, unless it is nil
}

// NetConn returns the connection below, as that of tls.Conn does.
func (c *conn) NetConn() net.Conn { return c.Conn }

// Divert passes all further reads and writes of TLS to rw. Each write consists of whole records. Nothing may use c during the call.
func (c *conn) Divert(rw io.ReadWriter) { c.diverted = rw }

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	if c.diverted != nil {
		return c.diverted.Write(p)
	}
	return c.Conn.Write(p)
}

// errPlain ends the handshake of a client that was answered.
var errPlain = errors.New("the client speaks HTTP without TLS")

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if c.diverted != nil {
		return c.diverted.Read(p)
	}
	n, err := c.Conn.Read(p)
	if c.begun || n == 0 {
		return n, err
	}
	c.begun = true
	if p[0] < 'A' || p[0] > 'Z' { // TLS begins with 22, requests with a method
		return n, err
	}
	c.answer()
	return 0, errPlain
}

const (
	// A client gets the answer if it closes within lingerFor and sends no more than lingerBytes meanwhile.
	lingerFor   = 2 * time.Second
	lingerBytes = 4 << 20

	// TLSOnly begins what a client without TLS is told, with status 400.
	TLSOnly = "this address speaks TLS only"

	plainAnswer = `{"error":{"code":40000,"statusCode":400,"message":"` + TLSOnly + `; use https:// or wss://, and tls: true with an SDK"}}` + "\n"
)

func (c *conn) answer() {
	c.SetDeadline(time.Now().Add(lingerFor))
	fmt.Fprintf(c.Conn, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: application/json\r\nAccess-Control-Allow-Origin: *\r\nContent-Length: %d\r\n\r\n%s", len(plainAnswer), plainAnswer)
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		io.CopyN(io.Discard, c.Conn, lingerBytes)
	}
}
