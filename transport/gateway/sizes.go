package gateway

import (
	"innkeeper/transport/limits"
	"innkeeper/transport/limits/inflight"
)

// queuedLargeMessages is how many of an app's largest messages may wait for a connection, in addition to Config.OutboxBytes.
const queuedLargeMessages = 8

// MaxFrameSize returns the size limit of one protocol message from an app's client.
func (g *Gateway) MaxFrameSize(app string) int {
	return g.cfg.Limiters.Of(app).MaxRequestSize(g.cfg.MaxFrameSize)
}

// largeMessageRoom returns the additional bytes that may wait for a connection of an app that allows large messages.
func (g *Gateway) largeMessageRoom(app string) int {
	if size := g.cfg.Limiters.Of(app).MaxMessageSize(0); size > limits.DefaultMessageSize {
		return queuedLargeMessages * size
	}
	return 0
}

// sizeOutbox adapts the connection's outbox to its attachments and its app. The caller holds the lock of the attachments.
func sizeOutbox(c *Conn) {
	c.out.SetAllowance(len(c.attachments.list)*attachAllowance + c.g.largeMessageRoom(c.Identity().App))
}

// chargeFrames returns a ws.Server.Charge that uses a pool.
func chargeFrames(pool *inflight.Pool) func() (func(int) bool, func()) {
	if pool == nil {
		return nil
	}
	return func() (func(int) bool, func()) {
		account := &inflight.Account{Pool: pool}
		return func(bytes int) bool { return account.Charge(bytes) == nil }, account.End
	}
}

// IsClosed reports whether a connection has been closed, so that a dialect can skip the expensive commands that remain in a frame.
func IsClosed(c *Conn) bool { return !c.isOpen() }
