package hub

import (
	"sync/atomic"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/gateway/dialect"
	"innkeeper/transport/gateway/internal/traffic"
	"innkeeper/transport/limits"
	"innkeeper/transport/ws"
)

// Client is the part of a connection that shards use. The connection contains it by value, so a delivery reaches the outbox without an
// interface call or a further pointer.
//
// The connection sets the exported fields before it passes the client to the hub, and does not change them afterwards.
type Client struct {
	Out      ws.Outbox
	Format   *dialect.Format
	Session  Session
	Meter    *traffic.Meter  // nil unless the connection was accepted
	Limiter  *limits.Limiter // the app's limits; nil before the login
	OpenedMs int64
	GraceMs  int32 // how long its members stay present after the connection breaks
	NoResume bool  // the client cannot resume the connection
	Renews   bool  // it replaces a paused stream with the same attachments, which is still counted

	closed       atomic.Uint32                  // a dialect.CloseReason
	slowAttachAt atomic.Uint32                  // Unix time at which an attach had last been waiting for slowAttach
	outbound     atomic.Pointer[outboundBucket] // nil unless the app limits the rate of deliveries
}

// Session identifies a connection across resumes.
type Session struct {
	ID          string
	Era         uint64 // increases with each resume; owners use it as a fencing token for presence
	PreviousEra uint64 // of the socket that was resumed; 0 for a new connection
}

func (s *Session) resumed() bool { return s.PreviousEra != 0 }

// Connection is what the hub needs from a connection besides its Client. No method is called for a delivery that fits into the outbox.
// The methods run on a shard, concurrently with the read loop and with other shards. They must not block, or call a method of Hub that may.
// The slice Attached.Users belongs to the shard, so a method that keeps it must copy it.
type Connection interface {
	ws.Owner
	Observer

	// Identity returns the client's current identity.
	Identity() *auth.Identity
	// Describe returns the client ID and the address under which operators see the connection.
	Describe() (clientID, remote string)
	// Users returns a new slice with the client IDs of all users that the connection belongs to.
	Users() []string
	// HasUser reports whether Users has a client ID, without allocating.
	HasUser(clientID string) bool
	// Replaces returns the ConnectionHash of the client's previous connection if that could not be resumed, and otherwise 0.
	Replaces() uint64
	// Disconnect closes the connection and asks the client to reconnect. The connection later calls Hub.Closed on its own goroutine.
	Disconnect(dialect.CloseReason, *errcode.Error)
	// AttachmentFailed reports that a shard has ended an attachment; see Attachment.Failed.
	AttachmentFailed()

	// GatherAttached and GatherDetached report whether a login takes an answer, which the shard then does not send.
	GatherAttached(dialect.Attached) bool
	GatherDetached(dialect.Detached) bool

	// Resolve records the result of a request. If it returns true, the shard calls SendResults at the end of its batch.
	Resolve(Slot, dialect.Result) (ready bool)
	// SendResults sends the results that are ready, in order. It returns scratch for reuse.
	SendResults(b *ws.Batch, scratch []dialect.Result) []dialect.Result
	// BeginWait notes that a request has to wait for flow control, and returns a channel that is closed when the connection is. Unlike the
	// other methods, it runs on the read loop.
	BeginWait() <-chan struct{}
}

// Observer receives the events of one connection for the debug console.
type Observer interface {
	// ReportAttached reports a message that answers an attach, or a later one about the same attachment.
	ReportAttached(channel string, granted Subscription, m dialect.Attached, answers bool)
	// ReportDetached reports that an attachment has failed.
	ReportDetached(channel string, d dialect.Detached)
	// ReportLeave reports a member that leaves with an attachment. With mayResume, it stays if the connection is resumed in time.
	ReportLeave(channel, clientID string, mayResume bool)
	// ReportOutcome reports the owner's answer to a publish or a presence change.
	ReportOutcome(m frame.ToOwner, failure *errcode.Error)
}

// Init prepares the outbox, as ws.Outbox.Init does, and links the client to its connection.
func (c *Client) Init(group *ws.Group, conn Connection, sink ws.Sink) {
	c.Out.Init(group, conn, sink)
}

// connection returns the argument of Init. The outbox already stores it, and a second copy would cost each connection 16 bytes.
func (c *Client) connection() Connection { return c.Out.Owner().(Connection) }

// MarkClosed records why the connection is closed. It returns false, and keeps the earlier reason, if the connection was closed before.
func (c *Client) MarkClosed(reason dialect.CloseReason) bool {
	return c.closed.CompareAndSwap(uint32(dialect.NotClosed), uint32(reason))
}

// CloseReason returns the reason that MarkClosed has recorded, or dialect.NotClosed.
func (c *Client) CloseReason() dialect.CloseReason { return dialect.CloseReason(c.closed.Load()) }

// IsOpen reports whether the connection has not been closed.
func (c *Client) IsOpen() bool { return c.CloseReason() == dialect.NotClosed }

// Send queues a message that was appended to b.Buffer().
func (c *Client) Send(b *ws.Batch, encoded []byte) { b.Send(&c.Out, c.Format.Frame(b, encoded)) }

// HadSlowAttach reports whether an attach has recently waited for so long that the client may have given up the connection.
func (c *Client) HadSlowAttach(now time.Time) bool {
	return now.Sub(time.Unix(int64(c.slowAttachAt.Load()), 0)) < slowAttachBlame
}

// queuedLargeMessages is how many of an app's largest messages may wait for a connection, in addition to Config.OutboxBytes.
const queuedLargeMessages = 8

// LargeMessageRoom returns the additional bytes that may wait for the connection if its app allows large messages.
func (c *Client) LargeMessageRoom() int {
	if size := c.Limiter.MaxMessageSize(0); size > limits.DefaultMessageSize {
		return queuedLargeMessages * size
	}
	return 0
}
