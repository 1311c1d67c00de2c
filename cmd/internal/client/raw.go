package client

import (
	"context"

	"github.com/coder/websocket"

	"innkeeper/transport/ably/wire"
)

// DialPath opens a WebSocket for a JSON protocol other than Ably's. Use Read instead of Receive with it.
func (e Endpoint) DialPath(ctx context.Context, addr, path string) (*Conn, error) {
	return e.dial(ctx, addr+path, wire.JSON)
}

// Read returns the next message without decoding it. The end of ctx closes the socket.
func (c *Conn) Read(ctx context.Context) ([]byte, error) {
	_, b, err := c.ws.Read(ctx)
	return b, err
}

// Ping sends a WebSocket ping and waits for the pong. Another goroutine must be reading.
func (c *Conn) Ping(ctx context.Context) error { return c.ws.Ping(ctx) }

// CloseCode returns the code of the close frame that caused a read error, or -1.
func CloseCode(err error) int { return int(websocket.CloseStatus(err)) }
