package client

import (
	"slices"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/channel/frame"
	"innkeeper/transport/ably/wire"
)

// Timeouts of a Client. The official SDKs have longer ones, which would only make tests longer.
const (
	connectTimeout = 6 * time.Second  // until CONNECTED
	attachTimeout  = 10 * time.Second // until ATTACHED, then ATTACH is sent again
	refusedWait    = time.Second      // before a refused ATTACH is sent again
	idleGrace      = 10 * time.Second // added to the server's maxIdleInterval
	checkEvery     = 2 * time.Second
)

// Options configure a Client.
type Options struct {
	Endpoint
	// SyncAge is how old the set may be that a presence sync carries when its first page arrives.
	SyncAge time.Duration
	Next    func() string                      // address of the node to try next; called with the lock held
	Retry   func(connected bool) time.Duration // wait before the next attempt; connected: the last one got CONNECTED
	On      Events
	// Optional, and called with the lock held as On is.
	Token   func() string                               // returns the token for the next connection attempt
	Refused func(err error)                             // a connection attempt failed; an answer of the server is a *errcode.Error or a *Rejection
	Members func(ch *Channel, pm *wire.ProtocolMessage) // a PRESENCE or SYNC
}

// Client keeps its channels attached through any number of connections, as the official SDKs do: it resumes, attaches from
// where it was, and publishes again what was not acknowledged. Methods other than New, Run and Lock need the lock, which
// also guards the state of its Events.
type Client struct {
	Options
	lock chan struct{} // no mutex: goroutines that wait for one stop the fake time of testing/synctest

	online   bool
	wake     wakeup.Signal // of cap 1: online has changed
	conn     *Conn         // nil while disconnected
	id, key  string        // of the connection
	lost     time.Time     // when the last connection ended
	received time.Time     // when the last frame arrived
	idleMax  time.Duration // 0: the server promised nothing
	serial   int64         // of the next publish
	pending  []*Publish    // not answered, in order
	channels map[string]*Channel
}

// Channel is a channel that a client wants to be attached to.
type Channel struct {
	Name     string
	Modes    wire.Flags // asked for; 0 leaves the choice to the server
	Params   map[string]string
	Serial   string // where to continue, "" at the end
	Presence Presence

	wanted    bool
	state     state
	since     time.Time // of state, or when ATTACH was sent last
	detaching int       // DETACHes without an answer
}

type state uint8

const (
	idle state = iota
	attaching
	attached
	refused
)

// IsAttached tells whether the attachment is confirmed.
func (ch *Channel) IsAttached() bool { return ch.state == attached }

// Publish is a MESSAGE or PRESENCE frame that waits for its answer.
type Publish struct {
	Channel  string
	Messages []frame.Message
	Members  []frame.Member
	At       time.Time // first sent
	Tag      int       // free for the caller

	serial int64
}

// New returns a client that is offline.
func New(o Options) *Client {
	return &Client{Options: o, lock: make(chan struct{}, 1), wake: wakeup.New(), channels: make(map[string]*Channel)}
}

// Lock acquires the client's lock.
func (c *Client) Lock() { c.lock <- struct{}{} }

// Unlock releases it.
func (c *Client) Unlock() { <-c.lock }

// Connect brings the client online.
func (c *Client) Connect() {
	c.online = true
	c.wake.Raise()
}

// Drop closes the socket without a closing handshake. The client comes back if again is set, and else stays offline.
func (c *Client) Drop(again bool) {
	c.online = again
	c.lose(ByClient, "drop")
}

// Close closes the connection in order and forgets it: the next one is new.
func (c *Client) Close() {
	c.online = false
	if conn := c.conn; conn != nil {
		c.leave(ByClient, "close") // before CLOSE is sent: from then on nothing is surely held
		conn.Send(wire.AppendClose(nil, c.Format))
	}
	c.Forget()
}

// Forget makes the next connection a new one that resumes nothing. There must be no connection.
func (c *Client) Forget() {
	c.id, c.key, c.pending = "", "", nil
	for _, ch := range c.channels {
		ch.Serial = ""
		ch.Presence.forget()
	}
}

// Attach keeps a channel attached from now on. It does nothing for one that is wanted already.
func (c *Client) Attach(name string, modes wire.Flags) *Channel {
	ch := c.channels[name]
	if ch == nil {
		ch = &Channel{Name: name}
		c.channels[name] = ch
	}
	if !ch.wanted {
		ch.wanted, ch.Modes = true, modes
		c.ask(ch)
	}
	return ch
}

// Detach gives a channel up. It does nothing for one that is not wanted.
func (c *Client) Detach(name string) {
	ch := c.channels[name]
	if ch == nil || !ch.wanted {
		return
	}
	asked := ch.state == attaching || ch.state == attached
	c.release(ch, ByClient, "detach")
	ch.wanted, ch.Serial, ch.Presence = false, "", Presence{}
	if asked {
		ch.detaching++
		c.send(wire.AppendDetach(nil, c.Format, name))
	}
	c.prune(ch)
}

// Publish sends messages, now and again until they are answered, or once there is a connection.
func (c *Client) Publish(name string, messages ...frame.Message) *Publish {
	return c.publish(&Publish{Channel: name, Messages: messages})
}

func (c *Client) publish(p *Publish) *Publish {
	p.At, p.serial = time.Now(), c.serial
	c.serial++
	c.pending = append(c.pending, p)
	c.sendPublish(p)
	return p
}

// Abandon gives up the publishes that have no answer.
func (c *Client) Abandon() { c.pending = nil }

// Pending returns how many publishes have no answer.
func (c *Client) Pending() int { return len(c.pending) }

// IsOnline tells whether the client is connected or means to be.
func (c *Client) IsOnline() bool { return c.online }

// IsConnected tells whether there is a connection.
func (c *Client) IsConnected() bool { return c.conn != nil }

// ConnectionID is the id of the last connection, "" when the next one is new.
func (c *Client) ConnectionID() string { return c.id }

// Away is how long the client has been without a connection, 0 while it has one.
func (c *Client) Away() time.Duration {
	if c.conn != nil {
		return 0
	}
	return time.Since(c.lost)
}

// Channels returns the wanted channels by name.
func (c *Client) Channels() []*Channel {
	return slices.DeleteFunc(c.sorted(), func(ch *Channel) bool { return !ch.wanted })
}

// Channel returns a wanted channel, nil for another.
func (c *Client) Channel(name string) *Channel {
	if ch := c.channels[name]; ch != nil && ch.wanted {
		return ch
	}
	return nil
}
