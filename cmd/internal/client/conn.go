package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/coder/websocket"

	"innkeeper/actor/std/plural"
	"innkeeper/transport/ably/wire"
)

// Endpoint says how to reach a node and as whom.
type Endpoint struct {
	HTTP   *http.Client // dials; nil uses real sockets
	TLS    bool         // the node serves TLS, with a certificate that HTTP trusts
	Key    string
	Format wire.Format
	Params url.Values // query parameters besides v, format, key and heartbeats; may be nil
}

// Conn is a raw connection: it sends and receives frames and keeps no state.
type Conn struct {
	Format wire.Format
	ws     *websocket.Conn
}

// ErrFrame is the error of a frame that cannot be decoded.
var ErrFrame = errors.New("invalid frame")

// Rejection is an HTTP response in place of a WebSocket.
type Rejection struct {
	Status int
	Body   []byte // up to 1 KiB
}

func (r *Rejection) Error() string {
	return fmt.Sprintf("the server answered with status %d: %.200s", r.Status, r.Body)
}

// writeTimeout is how long a send may block. The socket is closed then.
const writeTimeout = 6 * time.Second

// Dial opens a connection and sends and reads nothing. ctx bounds the handshake.
func (e Endpoint) Dial(ctx context.Context, addr string) (*Conn, error) {
	query := url.Values{"v": {"6"}, "format": {e.Format.String()}, "key": {e.Key}, "heartbeats": {"true"}}
	for name, values := range e.Params {
		query[name] = values
	}
	return e.dial(ctx, addr+"/?"+query.Encode(), e.Format)
}

func (e Endpoint) dial(ctx context.Context, target string, format wire.Format) (*Conn, error) {
	ws, answer, err := websocket.Dial(ctx, e.scheme("ws")+target,
		&websocket.DialOptions{HTTPClient: e.HTTP, CompressionMode: websocket.CompressionDisabled})
	if err != nil {
		if answer != nil && answer.StatusCode != http.StatusSwitchingProtocols {
			body, _ := io.ReadAll(answer.Body) // the library keeps its beginning
			return nil, &Rejection{answer.StatusCode, body}
		}
		return nil, err
	}
	ws.SetReadLimit(-1)
	return &Conn{format, ws}, nil
}

// scheme begins URLs: name is ws or http.
func (e Endpoint) scheme(name string) string {
	if e.TLS {
		name += "s"
	}
	return name + "://"
}

// Connect opens a connection and returns it with its CONNECTED. Any other first frame is an error.
func (e Endpoint) Connect(ctx context.Context, addr string) (*Conn, *wire.ProtocolMessage, error) {
	c, err := e.Dial(ctx, addr)
	if err != nil {
		return nil, nil, err
	}
	first, err := c.Receive(ctx)
	if err == nil && (first.Action != wire.ActionConnected || first.Details == nil) {
		err = fmt.Errorf("connect to %s: got %v (%v), want CONNECTED", addr, first.Action, first.Error)
	}
	if err != nil {
		c.Close()
		return nil, first, err
	}
	return c, first, nil
}

// Receive returns the next frame. The end of ctx closes the socket.
func (c *Conn) Receive(ctx context.Context) (*wire.ProtocolMessage, error) {
	_, b, err := c.ws.Read(ctx)
	if err != nil {
		return nil, err
	}
	pm, err := wire.Decode(c.Format, b)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrFrame, err)
	}
	return pm, nil
}

// Attach attaches to channels and returns when all of them are confirmed. It drops other frames that come meanwhile.
func (c *Conn) Attach(ctx context.Context, names ...string) error {
	waiting := make(map[string]bool, len(names))
	for _, name := range names {
		waiting[name] = true
		c.Send(wire.AppendAttach(nil, c.Format, &wire.Attach{Channel: name}))
	}
	for len(waiting) > 0 {
		pm, err := c.Receive(ctx)
		switch {
		case err != nil:
			return fmt.Errorf("%s did not attach: %w", plural.Count(len(waiting), "channel"), err)
		case pm.Action == wire.ActionAttached:
			delete(waiting, pm.Channel)
		case pm.Action == wire.ActionError, pm.Action == wire.ActionDisconnected, pm.Action == wire.ActionDetached && waiting[pm.Channel]:
			return fmt.Errorf("attach %q: %w", pm.Channel, pm.Error)
		}
	}
	return nil
}

// Send writes one encoded frame. A failed write closes the socket, which the reader notices.
func (c *Conn) Send(frame []byte) {
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	if c.Write(ctx, frame) != nil {
		c.Close()
	}
}

// Write is Send for a caller that accepts backpressure. The end of ctx closes the socket.
func (c *Conn) Write(ctx context.Context, frame []byte) error {
	kind := websocket.MessageText
	if c.Format == wire.MsgPack {
		kind = websocket.MessageBinary
	}
	return c.ws.Write(ctx, kind, frame)
}

// Close closes the socket without a closing handshake, as a crashed client would.
func (c *Conn) Close() { c.ws.CloseNow() }
