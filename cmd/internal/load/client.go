package load

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"

	"innkeeper/actor/std/plural"
	"innkeeper/actor/std/wakeup"
	"innkeeper/cmd/internal/socket"
)

// Actions of the Ably protocol that the load uses.
const (
	actionHeartbeat = 0
	actionAck       = 1
	actionNack      = 2
	actionConnected = 4
	actionError     = 9
	actionAttach    = 10
	actionAttached  = 11
	actionDetach    = 12
	actionDetached  = 13
	actionPresence  = 14
	actionMessage   = 15
	actionSync      = 16
)

// Node says where a client connects, and as whom.
type Node struct {
	Addr  string      // host:port
	Path  string      // before that of the WebSocket, as behind a proxy
	TLS   *tls.Config // nil: plain text
	Query url.Values  // key or accessToken
}

// Client is one connection. The fields above mu are set before its reader starts; handlers run on that goroutine.
type Client struct {
	conn      net.Conn
	onMessage func(payload []byte) // nil: ignored

	replies    chan int               // attached and detached, one for each command
	detachedBy atomic.Pointer[string] // the last DETACHED with an error
	acked      atomic.Int64           // publishes acknowledged
	room       wakeup.Signal          // cap 1: a nudge for each acknowledgement
	done       chan struct{}          // closed when the reader has ended
	err        error                  // why, after done

	mu      sync.Mutex // writes
	out     []byte
	body    []byte
	serial  int64 // of the next publish
	closing atomic.Bool
}

// Connect opens a connection and waits until the server says CONNECTED. buffer is in bytes. onMessage gets the frames of
// messages, valid during the call; nil ignores them.
func Connect(ctx context.Context, to Node, buffer int, onMessage func(payload []byte)) (*Client, error) {
	conn, r, err := to.upgrade(ctx, buffer)
	if err != nil {
		return nil, err
	}
	c := &Client{conn: conn, onMessage: onMessage, replies: make(chan int, 1), room: wakeup.New(), done: make(chan struct{})}
	connected := make(chan struct{})
	go func() {
		defer close(c.done)
		defer conn.Close()
		c.err = socket.Read(r, func(op byte, payload []byte) error { return c.frame(op, payload, connected) })
		if c.closing.Load() && socket.IsClosed(c.err) {
			c.err = nil
		}
	}()
	select {
	case <-connected:
		return c, nil
	case <-c.done:
		return nil, fmt.Errorf("connection ended before CONNECTED: %w", c.err)
	case <-ctx.Done():
		c.Close()
		return nil, ctx.Err()
	}
}

// upgrade opens a WebSocket.
func (n Node) upgrade(ctx context.Context, buffer int) (net.Conn, *bufio.Reader, error) {
	query := url.Values{"v": {"6"}, "format": {"json"}, "echo": {"true"}, "heartbeats": {"false"}}
	maps.Copy(query, n.Query)
	path := n.Path + "/?" + query.Encode()
	if n.TLS == nil {
		return socket.Dial(n.Addr, path, buffer)
	}
	conn, err := (&tls.Dialer{Config: n.TLS}).DialContext(ctx, "tcp", n.Addr)
	if err != nil {
		return nil, nil, err
	}
	return socket.Upgrade(conn, n.Addr, path, buffer)
}

func (c *Client) frame(op byte, payload []byte, connected chan struct{}) error {
	switch op {
	case socket.OpPing:
		c.write(socket.OpPong, payload)
		return nil
	case socket.OpClose:
		return fmt.Errorf("the server closed the connection: %q", payload)
	case socket.OpPong:
		return nil
	}
	switch action := actionOf(payload); action {
	case actionMessage:
		if c.onMessage != nil {
			c.onMessage(payload)
		}
	case actionAck:
		c.acked.Add(ackCount(payload))
		c.room.Raise()
	case actionConnected:
		select {
		case <-connected:
		default:
			close(connected)
		}
	case actionAttached, actionDetached:
		if action == actionDetached && bytes.Contains(payload, []byte(`"error"`)) {
			c.detachedBy.Store(new(string(payload)))
		}
		select {
		case c.replies <- action:
		default:
			return errors.New("a reply that nobody waits for: " + string(payload))
		}
	case actionHeartbeat, actionPresence, actionSync:
	default: // NACK, ERROR, DISCONNECTED: nothing of it belongs into a measurement
		return refused(payload)
	}
	return nil
}

// Refusal is what the server says against a client.
type Refusal struct {
	Message    string
	StatusCode int
}

func (r *Refusal) Error() string { return r.Message }

func refused(payload []byte) error {
	var frame struct{ Error Refusal }
	if json.Unmarshal(payload, &frame) == nil && frame.Error.Message != "" {
		return &frame.Error
	}
	return fmt.Errorf("the server said %s", payload)
}

// actionOf reads the action of a frame. It is the first key in the frames of our server; others are parsed.
func actionOf(payload []byte) int {
	if rest, ok := bytes.CutPrefix(payload, []byte(`{"action":`)); ok {
		n, digits := 0, 0
		for digits < len(rest) && rest[digits] >= '0' && rest[digits] <= '9' {
			n = 10*n + int(rest[digits]-'0')
			digits++
		}
		if digits > 0 {
			return n
		}
	}
	var frame struct{ Action int }
	if json.Unmarshal(payload, &frame) != nil {
		return -1
	}
	return frame.Action
}

func ackCount(payload []byte) int64 {
	var frame struct{ Count int64 }
	if json.Unmarshal(payload, &frame) != nil {
		return 0
	}
	return frame.Count
}

func (c *Client) write(op byte, payload []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = socket.AppendClientFrame(c.out[:0], op, payload)
	_, err := c.conn.Write(c.out)
	return err
}

// Attach attaches to a channel and waits for it; so does detach. Only one of them may be under way.
func (c *Client) Attach(ctx context.Context, channel string) error {
	return c.command(ctx, actionAttach, actionAttached, channel)
}

func (c *Client) Detach(ctx context.Context, channel string) error {
	return c.command(ctx, actionDetach, actionDetached, channel)
}

func (c *Client) command(ctx context.Context, action, want int, channel string) error {
	body := append([]byte(`{"action":`), strconv.Itoa(action)...)
	body = append(body, `,"channel":`...)
	body = append(strconv.AppendQuote(body, channel), '}')
	if err := c.write(socket.OpText, body); err != nil {
		return err
	}
	select {
	case got := <-c.replies:
		if reason := c.detachedBy.Swap(nil); got != want && reason != nil {
			return fmt.Errorf("%s in answer to action %d", *reason, action)
		} else if got != want {
			return fmt.Errorf("action %d in answer to %d", got, action)
		}
		return nil
	case <-c.done:
		return fmt.Errorf("connection ended: %w", c.err)
	case <-ctx.Done():
		return fmt.Errorf("no answer to action %d on %s: %w", action, channel, ctx.Err())
	}
}

// Publish sends one message and does not wait for its acknowledgement.
func (c *Client) Publish(channel, data string) error {
	return c.say(actionMessage, channel, `,"messages":[{"name":"m","data":`, data)
}

// Append adds text to a message, and does not wait for the acknowledgement.
func (c *Client) Append(channel, serial, data string) error {
	return c.say(actionMessage, channel, `,"messages":[{"action":5,"serial":"`+serial+`","data":`, data)
}

// Enter does the same with a member of the channel's presence set.
func (c *Client) Enter(channel, clientID, data string) error {
	return c.say(actionPresence, channel, fmt.Sprintf(`,"presence":[{"action":2,"clientId":%q,"data":`, clientID), data)
}

// Leave removes a member from the channel's presence set, and does not wait for the acknowledgement.
func (c *Client) Leave(channel, clientID string) error {
	return c.say(actionPresence, channel, fmt.Sprintf(`,"presence":[{"action":3,"clientId":%q,"data":`, clientID), "")
}

func (c *Client) say(action int, channel, item, data string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := strconv.AppendInt(append(c.body[:0], `{"action":`...), int64(action), 10)
	b = strconv.AppendQuote(append(b, `,"channel":`...), channel)
	b = append(b, `,"msgSerial":`...)
	b = strconv.AppendInt(b, c.serial, 10)
	b = append(b, item...)
	b = strconv.AppendQuote(b, data)
	b = append(b, "}]}"...)
	c.body, c.serial = b, c.serial+1
	c.out = socket.AppendClientFrame(c.out[:0], socket.OpText, b)
	_, err := c.conn.Write(c.out)
	return err
}

// AwaitAcks waits until at most pending publishes are not acknowledged.
func (c *Client) AwaitAcks(ctx context.Context, pending int64) error {
	for {
		c.mu.Lock()
		sent := c.serial
		c.mu.Unlock()
		if sent-c.acked.Load() <= pending {
			return nil
		}
		select {
		case <-c.room:
		case <-c.done:
			return fmt.Errorf("connection ended: %w", c.err)
		case <-ctx.Done():
			return fmt.Errorf("%s not acknowledged: %w", plural.Count(sent-c.acked.Load(), "publish"), ctx.Err())
		}
	}
}

// Close ends the connection and waits for its reader.
func (c *Client) Close() {
	c.closing.Store(true)
	c.conn.Close()
	<-c.done
}

// Ended says why a connection is gone, nil while it is there.
func (c *Client) Ended() error {
	select {
	case <-c.done:
		return fmt.Errorf("connection ended: %w", c.err)
	default:
		return nil
	}
}

// dialers is how many connections are opened at once: enough to be quick, few enough not to flood the accept queue.
const dialers = 32

// InParallel calls fn for 0 … n-1, some at a time, and returns the first error.
func InParallel(ctx context.Context, n int, fn func(ctx context.Context, i int) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(dialers, n) {
		wg.Go(func() {
			for ctx.Err() == nil {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if err := fn(ctx, i); err != nil {
					cancel(err)
				}
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

// Fleet is a number of connections.
type Fleet []*Client

// Open opens n connections; connection i goes to nodes[i mod len] and attaches to channel(i), unless that is "".
func Open(ctx context.Context, nodes []Node, n, buffer int, channel func(i int) string, onMessage func(i int, payload []byte)) (Fleet, error) {
	f := make(Fleet, n)
	err := InParallel(ctx, n, func(ctx context.Context, i int) error {
		var on func([]byte)
		if onMessage != nil {
			on = func(p []byte) { onMessage(i, p) }
		}
		c, err := Connect(ctx, nodes[i%len(nodes)], buffer, on)
		if err != nil {
			return err
		}
		f[i] = c
		if name := channel(i); name != "" {
			return c.Attach(ctx, name)
		}
		return nil
	})
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func (f Fleet) Close() {
	for _, c := range f {
		if c != nil {
			c.closing.Store(true)
			c.conn.Close()
		}
	}
	for _, c := range f {
		if c != nil {
			<-c.done
		}
	}
}

// Ended is the first connection that is gone.
func (f Fleet) Ended() error {
	for _, c := range f {
		if err := c.Ended(); err != nil {
			return err
		}
	}
	return nil
}
