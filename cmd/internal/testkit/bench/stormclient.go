package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"innkeeper/cmd/internal/socket"
)

// stormClient speaks Centrifugo's JSON protocol over TLS. Like an SDK, it reconnects and recovers its subscription automatically. Its
// callbacks run on the goroutine that calls run.
type stormClient struct {
	home, fallback string // it connects to home first, and to fallback from then on
	channel        string // "" for a client that only publishes

	onReady       func(resumedTLS bool) // it is connected and subscribed
	onInterrupted func()                // it no longer is
	onPublication func(data []byte)

	// Owned by run.
	ready  bool
	offset uint64
	epoch  string

	mu   sync.Mutex
	conn *tls.Conn
	id   int
}

type stormPublication struct {
	Data   json.RawMessage
	Offset uint64
}

// stormReply is a reply or a push.
type stormReply struct {
	Error     *struct{ Code int }
	Connect   *struct{}
	Subscribe *struct {
		Epoch        string
		Offset       uint64
		Publications []stormPublication
	}
	Push struct {
		Pub         *stormPublication
		Unsubscribe *struct{}
	}
}

// run keeps the client connected until ctx ends. It reconnects immediately after an interruption, and 0.5 to 1 s after a failed attempt.
func (c *stormClient) run(ctx context.Context) {
	// Verifying the certificate would slow down only the load generator.
	config := &tls.Config{InsecureSkipVerify: true, ServerName: "storm", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	// The first connection is not measured, and uses the cheapest key exchange. Later ones use the same as current browsers.
	config.CurvePreferences = []tls.CurveID{tls.X25519}
	for addr := c.home; ctx.Err() == nil; {
		c.session(ctx, addr, config)
		if c.ready {
			c.interrupt()
			addr, config = c.fallback, config.Clone()
			config.CurvePreferences = []tls.CurveID{tls.X25519MLKEM768, tls.X25519}
		} else {
			sleep(ctx, 500*time.Millisecond+rand.N(500*time.Millisecond))
		}
	}
}

func (c *stormClient) interrupt() {
	c.ready = false
	c.onInterrupted()
}

// greeting limits the clients of this process that have begun to connect but have not sent their ClientHello. A real client has a CPU of
// its own and sends it immediately. Thousands on one CPU would leave their sockets silent until the server's handshake timeout, and
// crypto/tls discards the session ticket after a failed handshake. The limit does not wait for the server's response.
var greeting = make(chan struct{}, 32)

// greetingConn calls sent after each write.
type greetingConn struct {
	net.Conn
	sent func()
}

func (c greetingConn) Write(b []byte) (int, error) {
	defer c.sent()
	return c.Conn.Write(b)
}

// session returns when the connection has failed.
func (c *stormClient) session(ctx context.Context, addr string, config *tls.Config) {
	select {
	case greeting <- struct{}{}:
	case <-ctx.Done():
		return
	}
	greeted := sync.OnceFunc(func() { <-greeting })
	defer greeted()
	tcp, err := (&net.Dialer{Timeout: 20 * time.Second, KeepAlive: -1}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	defer tcp.Close()
	defer context.AfterFunc(ctx, func() { tcp.Close() })()
	conn := tls.Client(greetingConn{tcp, greeted}, config)
	_, r, err := socket.Upgrade(conn, addr, "/connection/websocket", 1<<10)
	if err != nil {
		return
	}
	c.mu.Lock()
	c.conn = conn
	c.mu.Unlock()
	c.command(`"connect":{}`)
	socket.Read(r, func(op byte, payload []byte) error {
		switch op {
		case socket.OpClose:
			return net.ErrClosed
		case socket.OpPing:
			c.write(socket.OpPong, payload)
		case socket.OpText:
			for line := range bytes.Lines(payload) {
				if err := c.handle(bytes.TrimSpace(line), conn); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

func (c *stormClient) handle(line []byte, conn *tls.Conn) error {
	var reply stormReply
	switch err := json.Unmarshal(line, &reply); {
	case err != nil:
		return err
	case string(line) == "{}": // a ping
		c.write(socket.OpText, line)
	case reply.Error != nil && !c.ready:
		return errors.New(string(line))
	case reply.Connect != nil && c.channel != "":
		c.subscribe()
	case reply.Push.Unsubscribe != nil:
		c.interrupt()
		c.subscribe()
	case reply.Push.Pub != nil:
		c.offset = reply.Push.Pub.Offset
		c.onPublication(reply.Push.Pub.Data)
	case reply.Connect != nil, reply.Subscribe != nil:
		if s := reply.Subscribe; s != nil {
			c.epoch, c.offset = s.Epoch, s.Offset
			for _, p := range s.Publications {
				c.offset = max(c.offset, p.Offset)
				c.onPublication(p.Data)
			}
		}
		c.ready = true
		c.onReady(conn.ConnectionState().DidResume)
	}
	return nil
}

func (c *stormClient) subscribe() {
	c.command(fmt.Sprintf(`"subscribe":{"channel":%q,"recover":%v,"offset":%d,"epoch":%q}`, c.channel, c.epoch != "", c.offset, c.epoch))
}

// command sends a command without waiting for its reply. The reader notices a failed connection.
func (c *stormClient) command(command string) {
	c.mu.Lock()
	c.id++
	id := c.id
	c.mu.Unlock()
	c.write(socket.OpText, fmt.Appendf(nil, `{"id":%d,%s}`, id, command))
}

func (c *stormClient) write(op byte, payload []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.conn != nil {
		c.conn.Write(socket.AppendClientFrame(nil, op, payload))
	}
}
