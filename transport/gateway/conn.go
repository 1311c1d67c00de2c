package gateway

import (
	"net/http"
	"sync/atomic"
	"time"

	"innkeeper/transport/auth"
	"innkeeper/transport/ws"
)

// Conn is one client connection, and the API through which a dialect acts for it. Identity, Send and Close may be called from any
// goroutine; the other methods only from Handler.Receive.
//
// Most connections are idle most of the time, so every field here counts towards the memory of a node.
type Conn struct {
	// Constant once the connection is open.
	g            *Gateway
	link         link
	format       *Format
	openedMs     int64
	graceMs      int32 // Handshake.PresenceGrace
	openedFenced bool  // the node had no lease when the request was authenticated

	// Set by login. Other goroutines may read session once identity is set, and the rest once they hold an attachment or a request.
	session session
	meter   *appMeter    // nil unless the connection was accepted
	event   *ClientEvent // describes the opening request; nil unless a client watched connection events then

	identity atomic.Pointer[auth.Identity]
	accepted atomic.Bool
	closed   atomic.Uint32 // a CloseReason

	out         ws.Outbox
	window      publishWindow
	attachments attachmentSet
	limiter     rateLimiter
	liveness    liveness
	expiry      expiryEntry
	slot        tableSlot
}

// link is the transport of a connection: a WebSocket or an HTTP stream.
type link interface {
	// kind names the transport in connection events.
	kind() string
	remoteAddr() string
	// pipelined reports whether the client has already sent another message.
	pipelined() bool
	// alive reports whether the client has shown a sign of life since the previous call.
	alive() bool
	// ping asks the client for a sign of life.
	ping(b *ws.Batch)
	// appendClose appends whatever ends the transport's output.
	appendClose(dst []byte, status uint16, reason string) []byte
	// stop makes the connection's goroutine call Conn.release. It does not block.
	stop()
	// close frees the transport. With linger, it gives the client time to read the last frames.
	close(linger bool)
}

// open initializes a connection from its request, and logs the client in if the request has credentials.
func (c *Conn) open(d Dialect, r *http.Request) Handler {
	c.openedFenced = c.g.fenced.Load() // before keys are looked up: without a lease, some may be unknown
	h := d.Open(r)
	c.format, c.graceMs, c.openedMs = h.Format, int32(h.PresenceGrace.Milliseconds()), time.Now().UnixMilli()
	c.liveness = newLiveness(h.IdleInterval, h.Heartbeats)
	c.g.counters.connects.Add(1)
	// From here on, a fence or drain that login does not see will find the connection in the table.
	c.g.conns.add(c)
	if h.Login != nil {
		c.login(h.Login, r)
	} else {
		c.closeIfUnavailable()
	}
	return h.Handler
}

// ID returns the connection's ID, which stays the same when the connection is resumed. It is empty before the login.
func (c *Conn) ID() string { return c.session.id }

// Resumed reports whether the connection continues an earlier one.
func (c *Conn) Resumed() bool { return c.session.resumed }

// Identity returns the client's current identity, or nil before the login. The result must not be modified.
func (c *Conn) Identity() *auth.Identity { return c.identity.Load() }

// Send sends the message that encode appends to dst.
func (c *Conn) Send(encode func(dst []byte) []byte) {
	b := ws.GetBatch()
	c.sendIn(b, encode(b.Buffer()))
	b.Release()
}

// sendIn queues a message that was appended to b.Buffer().
func (c *Conn) sendIn(b *ws.Batch, encoded []byte) {
	b.Send(&c.out, b.Frame(encoded, c.format.Framing))
}
