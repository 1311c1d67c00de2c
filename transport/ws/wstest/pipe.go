// Package wstest connects WebSocket clients and servers in tests that run on a simulated clock.
package wstest

import (
	"bytes"
	"net"
	"sync"
)

// pongHeader is the first byte of a pong frame.
const pongHeader = 0x8a

// Pipe is net.Pipe, except that the client can write a pong without waiting for the server, as it can on a socket. Clients answer pings
// while they read, so a ping that coincides with a close would otherwise hold up the server's last frames.
func Pipe() (client, server net.Conn) {
	client, server = net.Pipe()
	return BufferPongs(client), server
}

// BufferPongs does the same for the client's end of any unbuffered connection.
func BufferPongs(client net.Conn) net.Conn { return &clientConn{Conn: client} }

type clientConn struct {
	net.Conn
	pong sync.WaitGroup // a pong that the server has not read yet
}

func (c *clientConn) Write(b []byte) (int, error) {
	c.pong.Wait()
	if len(b) == 0 || b[0] != pongHeader {
		return c.Conn.Write(b)
	}
	frame := bytes.Clone(b)
	c.pong.Go(func() { _, _ = c.Conn.Write(frame) }) // ends when either side closes; the next write reports that
	return len(b), nil
}
