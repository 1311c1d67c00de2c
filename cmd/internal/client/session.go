package client

import (
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/transport/ably/wire"
)

// Run connects whenever the client is online, until ctx ends.
func (c *Client) Run(ctx context.Context) {
	for ctx.Err() == nil {
		c.Lock()
		online := c.online
		c.Unlock()
		if !online {
			select {
			case <-c.wake:
			case <-ctx.Done():
			}
			continue
		}
		sleep.For(ctx, c.Retry(c.session(ctx)))
	}
}

// session is one connection from dial to end. It returns false when there was no CONNECTED.
func (c *Client) session(ctx context.Context) bool {
	c.Lock()
	addr, endpoint, key := c.Next(), c.Endpoint, c.key
	endpoint.Params = url.Values{}
	maps.Copy(endpoint.Params, c.Params)
	if key != "" {
		endpoint.Params.Set("resume", key)
	}
	if c.Token != nil {
		endpoint.Key = ""
		endpoint.Params.Set("accessToken", c.Token())
	}
	c.Unlock()
	dialing, cancel := context.WithTimeout(ctx, connectTimeout)
	conn, first, err := endpoint.Connect(dialing, addr)
	cancel()
	if err != nil {
		c.Lock()
		defer c.Unlock()
		if first != nil && first.Action == wire.ActionError {
			c.On.Failed("the connection was refused: %v", first.Error)
		}
		if first != nil && first.Error != nil {
			err = first.Error
		}
		if c.Refused != nil {
			c.Refused(err)
		}
		return false
	}
	defer conn.Close()
	c.Lock()
	wanted := c.online && c.key == key // it may have been told to go meanwhile, or to forget what this connection resumes
	if wanted {
		c.connected(conn, first)
	}
	c.Unlock()
	if !wanted {
		return true
	}
	checking, stop := context.WithCancel(ctx)
	checked := make(chan struct{})
	go func() {
		defer close(checked)
		c.check(checking, conn)
	}()
	defer func() { stop(); <-checked }()
	for c.receive(ctx, conn) {
	}
	return true
}

// receive takes one frame. It returns false when the connection is over.
func (c *Client) receive(ctx context.Context, conn *Conn) bool {
	pm, err := conn.Receive(ctx)
	c.Lock()
	defer c.Unlock()
	if c.conn != conn {
		return false
	}
	if err != nil {
		if errors.Is(err, ErrFrame) {
			c.On.Failed("%v", err)
		}
		c.lose(ByConnection, "the socket ended")
		return false
	}
	c.received = time.Now()
	c.take(pm)
	return c.conn == conn
}

// check repeats what was not answered and closes a socket that is silent or left, until ctx ends.
func (c *Client) check(ctx context.Context, conn *Conn) {
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for sleep.Until(ctx, tick.C) {
		c.Lock()
		if c.conn == conn {
			c.repeat(time.Now())
		} else {
			conn.Close() // CLOSE has no answer
		}
		c.Unlock()
	}
}

func (c *Client) repeat(now time.Time) {
	if c.idleMax > 0 && now.Sub(c.received) > c.idleMax+idleGrace {
		c.lose(ByConnection, "the connection timed out")
		return
	}
	for _, ch := range c.sorted() {
		switch {
		case ch.state == refused && now.Sub(ch.since) >= refusedWait:
			c.ask(ch)
		case ch.state == attaching && now.Sub(ch.since) >= attachTimeout:
			ch.since = now
			c.sendAttach(ch)
		}
	}
}

// prune forgets a channel that is neither wanted nor waited for.
func (c *Client) prune(ch *Channel) {
	if !ch.wanted && ch.detaching == 0 {
		delete(c.channels, ch.Name)
	}
}

// sorted returns the channels by name, so that runs with one seed do the same.
func (c *Client) sorted() []*Channel {
	list := slices.Collect(maps.Values(c.channels))
	slices.SortFunc(list, func(a, b *Channel) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// connected takes a new connection into use.
func (c *Client) connected(conn *Conn, pm *wire.ProtocolMessage) {
	resumed := c.id == pm.ConnectionID
	if !resumed || c.Away() >= RemainTime {
		for _, ch := range c.channels {
			clear(ch.Presence.since)
		}
	}
	c.conn, c.id, c.key, c.received = conn, pm.ConnectionID, pm.Details.ConnectionKey, time.Now()
	c.idleMax = time.Duration(pm.Details.MaxIdleInterval) * time.Millisecond
	c.On.Connected(pm, resumed)
	if !resumed {
		c.serial = 0
		for _, p := range c.pending {
			p.serial = c.serial
			c.serial++
		}
	}
	for _, ch := range c.sorted() {
		c.ask(ch)
	}
	for _, p := range c.pending {
		c.sendPublish(p)
	}
}

// take handles one frame of the server.
func (c *Client) take(pm *wire.ProtocolMessage) {
	switch pm.Action {
	case wire.ActionAck, wire.ActionNack:
		c.answered(pm)
		return
	case wire.ActionDisconnected, wire.ActionClosed:
		c.lose(ByDismissal, pm.Action.String()+": "+reason(pm))
		return
	case wire.ActionError:
		if pm.Channel == "" {
			c.On.Failed("the connection failed: %v", pm.Error)
			c.lose(ByDismissal, "ERROR: "+reason(pm))
			return
		}
	}
	ch := c.channels[pm.Channel]
	if ch == nil {
		return
	}
	switch pm.Action {
	case wire.ActionAttached:
		// While a DETACH has no answer, this is the answer to the ATTACH before it.
		if ch.detaching == 0 && (ch.state == attaching || ch.state == attached) {
			c.attached(ch, pm)
		}
	case wire.ActionDetached:
		switch {
		case ch.detaching > 0:
			ch.detaching--
			c.prune(ch)
		case ch.state == attaching || ch.state == attached:
			c.release(ch, ByServer, reason(pm))
			c.ask(ch)
		}
	case wire.ActionError:
		if ch.state == attaching || ch.state == attached {
			c.release(ch, ByRefusal, reason(pm))
			ch.state, ch.since = refused, time.Now()
		}
	case wire.ActionMessage:
		if ch.state == attached && ch.detaching == 0 {
			ch.advance(pm)
			c.On.Received(ch, pm)
		}
	case wire.ActionPresence, wire.ActionSync:
		if ch.state == attached && ch.detaching == 0 {
			c.takePresence(ch, pm)
			if c.Members != nil {
				c.Members(ch, pm)
			}
		}
	}
}

func reason(pm *wire.ProtocolMessage) string {
	if pm.Error == nil {
		return ""
	}
	return pm.Error.Error()
}

func (ch *Channel) advance(pm *wire.ProtocolMessage) {
	if pm.ChannelSerial != "" {
		ch.Serial = pm.ChannelSerial
	}
}

func (c *Client) attached(ch *Channel, pm *wire.ProtocolMessage) {
	again := ch.state == attached
	if !again {
		ch.state, ch.since = attached, time.Now()
	}
	c.On.Attached(ch, pm, again)
	ch.Serial = pm.ChannelSerial
	if !again || !pm.Flags.Has(wire.FlagResumed) {
		c.syncPresence(ch, pm)
	}
}

func (c *Client) answered(pm *wire.ProtocolMessage) {
	for i := range pm.Count {
		if len(c.pending) == 0 || c.pending[0].serial != pm.MsgSerial+int64(i) {
			c.On.Failed("an answer to publish %d, which is not the next (%d wait)", pm.MsgSerial+int64(i), len(c.pending))
			return
		}
		p := c.pending[0]
		c.pending = c.pending[1:]
		if pm.Action == wire.ActionNack {
			c.On.Answered(p, nil, pm.Error)
			continue
		}
		c.confirmMembers(p)
		var serials []string
		if i < len(pm.Res) {
			serials = pm.Res[i].Serials
		}
		c.On.Answered(p, serials, nil)
	}
}

// ask attaches a channel that is not attached on this connection.
func (c *Client) ask(ch *Channel) {
	if c.conn == nil || ch.state == attaching || ch.state == attached || !ch.wanted {
		return
	}
	ch.state, ch.since = attaching, time.Now()
	c.On.Attaching(ch)
	c.sendAttach(ch)
}

func (c *Client) sendAttach(ch *Channel) {
	c.send(wire.AppendAttach(nil, c.Format, &wire.Attach{Channel: ch.Name, ChannelSerial: ch.Serial, Flags: ch.Modes, Params: ch.Params}))
}

func (c *Client) sendPublish(p *Publish) {
	if p.Members != nil {
		c.send(wire.AppendClientPresence(nil, c.Format, p.Channel, p.serial, p.Members...))
	} else {
		c.send(wire.AppendPublish(nil, c.Format, p.Channel, p.serial, nil, p.Messages...))
	}
}

func (c *Client) send(frame []byte) {
	if c.conn != nil {
		c.conn.Send(frame)
	}
}

// release ends an attachment.
func (c *Client) release(ch *Channel, cause Cause, reason string) {
	was := ch.state
	ch.state = idle
	if was == attaching || was == attached {
		c.On.Released(ch, cause, reason)
	}
}

// lose ends the connection, if there is one, and closes its socket.
func (c *Client) lose(cause Cause, reason string) {
	if conn := c.conn; conn != nil {
		c.leave(cause, reason)
		conn.Close()
	}
}

// leave ends the connection and leaves its socket to session, which closes it.
func (c *Client) leave(cause Cause, reason string) {
	for _, ch := range c.sorted() {
		c.release(ch, cause, reason)
		ch.detaching = 0
		c.prune(ch)
	}
	c.conn, c.lost = nil, time.Now()
	c.On.Disconnected(cause, reason)
}
