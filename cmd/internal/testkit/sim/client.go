package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/cluster/memnet"
	"innkeeper/cmd/internal/client"
	"innkeeper/transport/ably/wire"
)

// How long clients wait between connections. The SDKs wait longer, which would only stretch a run.
const (
	retryMin = 50 * time.Millisecond
	retryMax = 1500 * time.Millisecond
)

// Client is a client that comes back wherever it is taken in. It writes down each attach that it was confirmed and when it
// was over, what it published and what it heard; this is the oracle that the checkers trust.
type Client struct {
	ID  int
	sim *Sim
	ip  string
	c   *client.Client

	// Guarded by the lock of c.
	next, at int                   // nodes: to try next, and where it is or tries to be
	number   int                   // of the next message, over all connections
	records  map[string]int        // by channel, the index of its attachment in the history
	hears    map[string]*Listening // by channel, while the client means to go on from there

	// Owned by the client's goroutine.
	rng   *rand.Rand
	retry time.Duration
}

func newClient(s *Sim, id int) *Client {
	c := &Client{
		ID: id, sim: s, ip: fmt.Sprintf("10.1.%d.%d", id/250, id%250+1), next: id, rng: s.random(uint64(id) + 1000), retry: retryMin,
		records: make(map[string]int), hears: make(map[string]*Listening),
	}
	c.c = client.New(client.Options{
		Endpoint: client.Endpoint{HTTP: httpClient(s.Net.Host(c.ip), false), Key: Key}, On: witness{Client: c}, Next: c.address, Retry: c.pause,
	})
	return c
}

// httpClient sends from a host. Connections are kept when keep says so, and else used once.
func httpClient(h *memnet.Host, keep bool) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DisableKeepAlives: !keep,
		DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return h.Dial(ctx, addr) },
	}}
}

// address chooses the node to connect to, and another one for the next time, whatever happens.
func (c *Client) address() string {
	nodes := c.sim.Addresses()
	c.at = c.next % len(nodes)
	c.next = c.rng.IntN(len(nodes))
	return nodes[c.at]
}

// pause is how long the client waits before it connects again.
func (c *Client) pause(connected bool) time.Duration {
	if connected {
		c.retry = retryMin
		return time.Duration(c.rng.Int64N(int64(2 * retryMin)))
	}
	d := c.retry + time.Duration(c.rng.Int64N(int64(c.retry)))
	c.retry = min(2*c.retry, retryMax)
	return d
}

func (c *Client) do(f func()) {
	c.c.Lock()
	defer c.c.Unlock()
	f()
}

// Connect brings the client online; it first tries a certain node.
func (c *Client) Connect(node int) {
	c.do(func() {
		c.next = node
		c.c.Connect()
	})
}

// Attach makes the client want a channel and keep it through every reconnection.
func (c *Client) Attach(channel string, m Mode) {
	c.do(func() { c.c.Attach(channel, wire.Flags(m)) })
}

// Detach makes the client give a channel up.
func (c *Client) Detach(channel string) {
	c.do(func() {
		c.c.Detach(channel)
		c.unhear(channel, "")
	})
}

// Close ends the connection in order; the client stays offline and comes back as somebody new.
func (c *Client) Close() {
	c.do(func() {
		c.c.Close()
		c.unhearAll()
	})
}

// Drop lets the socket go without a word. The client comes back when again is true.
func (c *Client) Drop(again bool) { c.do(func() { c.c.Drop(again) }) }

// Restart lets the socket go, and comes back as somebody new.
func (c *Client) Restart() {
	c.do(func() {
		c.c.Drop(true)
		c.c.Forget()
		c.unhearAll()
	})
}

// Renew lets the socket go, if there is one, and comes back.
func (c *Client) Renew() { c.do(func() { c.c.Drop(c.c.IsOnline()) }) }

// Vanish takes the client away without a word reaching anybody, as when its machine loses power. It stays offline.
func (c *Client) Vanish() {
	c.do(func() {
		c.sim.Net.Isolate(c.ip)
		c.c.Drop(false)
	})
}

// data names a message by who published it.
func data(client, number int) string { return fmt.Sprintf("%d/%d", client, number) }

// Publish sends a message on a channel; it does nothing while the client has no connection.
func (c *Client) Publish(name string) {
	c.do(func() {
		if !c.c.IsConnected() {
			return
		}
		index := 0
		c.sim.rec.record(func(h *History) {
			index = len(h.Messages)
			h.Messages = append(h.Messages, Message{Client: c.ID, Number: c.number, Conn: c.c.ConnectionID(), Channel: name, Asked: time.Now()})
		})
		c.c.Publish(name, frame.Message{Kind: frame.StringData, Data: []byte(data(c.ID, c.number))}).Tag = index
		c.number++
	})
}

// Settled says whether the client holds just what it wants, confirmed, and knows what became of its messages.
func (c *Client) Settled() (ok bool) {
	c.do(func() { ok = c.lacking() == "" })
	return ok
}

// lacks says in words what keeps the client from being settled.
func (c *Client) lacks() (what string) {
	c.do(func() { what = fmt.Sprintf("at node %d %s", c.at, c.lacking()) })
	return what
}

func (c *Client) lacking() string {
	switch {
	case !c.c.IsOnline():
		return ""
	case !c.c.IsConnected():
		return "it has no connection"
	case c.c.Pending() > 0:
		return fmt.Sprintf("%d messages have no answer", c.c.Pending())
	}
	for _, ch := range c.c.Channels() {
		if !ch.IsAttached() {
			return ch.Name + " is not attached"
		}
	}
	return ""
}

// Wants returns what the client wants, nothing while it is offline.
func (c *Client) Wants() (out []Want) {
	c.do(func() {
		if c.c.IsOnline() {
			for _, ch := range c.c.Channels() {
				out = append(out, Want{ch.Name, Mode(ch.Modes)})
			}
		}
	})
	return out
}

// heldNow returns the channels a client holds confirmed, for scripts that choose what to leave.
func (c *Client) heldNow() (out []string) {
	c.do(func() {
		for _, ch := range c.c.Channels() {
			if ch.IsAttached() {
				out = append(out, ch.Name)
			}
		}
	})
	return out
}
