package gateway

import (
	"net/http"
	"time"

	"innkeeper/channel/frame"
	"innkeeper/transport/auth"
	"innkeeper/transport/errcode"
	"innkeeper/transport/ws"
)

// Dialect is one client protocol.
type Dialect interface {
	// Subprotocols lists the WebSocket subprotocols that the dialect accepts, in order of preference. It may be empty.
	Subprotocols() []string
	// Open interprets the request that opens a connection. The result must not keep the request's memory alive.
	Open(r *http.Request) Handshake
}

// Handshake describes a new connection.
type Handshake struct {
	Format  *Format
	Handler Handler // may be nil for a stream
	// Login holds the credentials of the request. It is nil if the protocol sends them in a message; the Handler then calls
	// Conn.Login, and the connection is closed if that takes more than 30 seconds.
	Login *Login

	IdleInterval  time.Duration // longest silence that the client expects; 0 selects DefaultIdleInterval
	Heartbeats    bool          // send NoticeHeartbeat, because the client cannot see WebSocket pings
	Bounce        bool          // with Heartbeats, send NoticePing instead, and close with CloseNoPong unless Conn.Pong is called before the next one
	PresenceGrace time.Duration // how long members stay present after the connection breaks

	// NoLifetime exempts a stream from Config.StreamLifetime. It is for streams that keep no channel occupied.
	NoLifetime bool

	// NoResume is for protocols in which every connection is new. There is no resume key, and members leave when the connection ends.
	NoResume     bool
	Ping         PingPolicy    // replaces IdleInterval and Heartbeats if its Interval is set
	LoginTimeout time.Duration // closes the connection with CloseLoginTimeout unless it is accepted in time; 0 closes it silently after 30 s
	MaxFrameSize int           // replaces Config.MaxFrameSize
	Input        []byte        // a first message for the Handler, taken from the request
	Scope        Scope         // gives a stream a session, through which its Handler receives messages
}

// PingPolicy describes pings that are messages of the protocol. Both durations are rounded to seconds.
type PingPolicy struct {
	Interval time.Duration // between two NoticeHeartbeats
	// Timeout closes the connection with CloseNoPong unless Conn.Pong is called that soon after each heartbeat. If it is 0, dead
	// clients are detected by the transport, for example with WebSocket pings. A Timeout above Interval gives a paused client more time.
	// The transport then still detects a lost network within two intervals.
	Timeout time.Duration
}

// Login is the result of authenticating a client.
type Login struct {
	Ref      int64 // returned in Accepted
	Identity auth.Identity
	// Err refuses the connection. Identity.App may then name the app that the client claimed, for statistics and events.
	Err        *errcode.Error
	ClaimedApp string          // with Err, names the app for the debug console only
	ResumeKey  string          // Accepted.ResumeKey of the connection to continue, if any
	Recover    bool            // ResumeKey was issued to another client; see Claim
	Attach     []AttachRequest // attachments to make on the client's behalf
	// Gather puts the answers to Attach into Accepted, and sends nothing before that. The login blocks until all are answered, and
	// closes the connection with CloseRefused if one fails.
	Gather bool
	Data   any // returned in Accepted
	// Standby, in a Handshake, accepts a second transport for the connection of ResumeKey, and leaves the first one open. When the client
	// switches, the Handler passes the same Login to Conn.Login, which sends no further Accepted. Err must be nil.
	Standby bool
	// Reserved admits the connection even at the limit connections, toward which it still counts, and gives it priority at connectionRate.
	// The dialect must bound the number of such connections.
	Reserved bool

	ID      string // with Handshake.NoResume, replaces the random connection ID; it must be unique in the cluster
	Indexed bool   // calls Conn.SetUser with the client ID before the client is accepted
}

// Handler is a dialect's state for one connection. It should be small, and have no goroutine, timer or buffer.
type Handler interface {
	// Receive handles one message. It runs on the read loop, may block, and must not keep message.
	Receive(c *Conn, message []byte)
}

// Opener is a Handler that acts before the client's first message.
type Opener interface {
	// Opened is called once Handshake.Login has been accepted, under the same rules as Receive.
	Opened(c *Conn)
}

// Finalizer is a Handler that has something to release.
type Finalizer interface {
	// Closed is called once, after the last call of Receive and Conn.Do.
	Closed(c *Conn)
}

// Revalidator is a Handler that checks credentials of its own.
type Revalidator interface {
	// Revalidate is called after keys, apps or revocations have changed. It runs concurrently with Receive and must not block.
	Revalidate(c *Conn)
}

// Format is one wire format of a dialect. Connections with the same *Format share encoded frames, so declare each format once.
type Format struct {
	Name         string // shown to operators
	Protocol     Protocol
	Framing      ws.Framing
	Encoder      Encoder
	WholeAppends bool // the format cannot express appends, so each one is sent as an update with the whole message
	NoEdits      bool // the format cannot express edits or drafts; see ChannelSettings.ForwardEdits
	SplitLines   bool // each line of the Encoder's output is a WebSocket message of its own

	compression ws.Compression // set in the copies that compressedFormats makes
}

// frame wraps what the Encoder has appended to b.Buffer().
func (f *Format) frame(b *ws.Batch, encoded []byte) []byte {
	if f.SplitLines && f.Framing != ws.Unframed {
		return f.compression.Compress(b.FrameLines(encoded, f.Framing))
	}
	return f.compression.Compress(b.Frame(encoded, f.Framing))
}

// Encoder turns the gateway's output into the messages of one format. It must be stateless and must not block. Each method appends
// one message to dst; returning dst unchanged sends nothing.
type Encoder interface {
	// The next three are called once per event and View, and all matching connections share the result.

	// AppendDelivery encodes messages, annotations or presence events.
	AppendDelivery(dst []byte, v View, d *frame.Delivery) []byte
	AppendMembers(dst []byte, v View, p MemberPage) []byte
	AppendOccupancy(dst []byte, v View, o Occupancy) []byte

	// The others address one connection.

	AppendAccepted(dst []byte, a Accepted) []byte
	AppendAttached(dst []byte, a Attached) []byte
	AppendDetached(dst []byte, d Detached) []byte
	// AppendResults encodes one result, or several of sequenced requests with consecutive Refs and equal errors. It must not keep run.
	AppendResults(dst []byte, run []Result) []byte
	AppendNotice(dst []byte, n Notice) []byte
	// AppendClose encodes the last message, and also returns the contents of the WebSocket close frame.
	AppendClose(dst []byte, c Closure) (b []byte, status uint16, reason string)
}

// View is everything besides the Format and the event that a shared frame may depend on.
type View struct {
	Name    string          // AttachRequest.Name
	Channel string          // AttachRequest.Channel
	Deltas  bool            // the attachment asked for deltas
	Base    *frame.Delivery // the previous delivery, if a delta may refer to it
}

// MemberPage is one page of a channel's presence set.
type MemberPage struct {
	SyncID  string // the same for all pages of one listing; empty for the reply to a client that may not see members
	Index   int    // counts from 0
	More    bool
	Members []frame.Member
}

// Occupancy is an occupancy event.
type Occupancy struct {
	ID       string // unique in the cluster
	TimeMs   int64
	Counts   *frame.Counts
	Category frame.Category // the one that was asked for, or frame.AllCategories
}

// Accepted confirms a login or a reauthentication.
type Accepted struct {
	Ref          int64
	ConnectionID string
	ClientID     string
	NodeID       string
	ResumeKey    string
	ResumeErr    *errcode.Error // why Login.ResumeKey was not honored

	MaxMessageSize int // bytes of one publish
	MaxFrameSize   int // bytes of one WebSocket message
	MaxInboundRate int // messages per second
	IdleInterval   time.Duration
	ResumeWithin   time.Duration

	Data     any        // Login.Data
	Attached []Attached // with Login.Gather, the answers in the order of Login.Attach
	Session  string     // addresses the connection in Relay.SendToStream; set only for a stream with a Handshake.Scope
}

// Attached confirms an attach. The gateway also sends it unasked, with Ref 0, when the modes change, when continuity is lost, and to
// report the position of an attachment whose filter has matched nothing for a while.
type Attached struct {
	Ref     int64
	Name    string
	Serial  string // deliveries continue after this position
	Modes   frame.Modes
	Options *AttachOptions // as requested; may be nil

	Resumed    bool           // the client has missed nothing
	HasBacklog bool           // earlier messages follow
	HasMembers bool           // pages of members follow
	Occupancy  bool           // occupancy events follow
	Err        *errcode.Error // why messages may have been missed
	Progress   Progress       // only with AttachOptions.Job

	// With AttachOptions.Recovery.
	Offset  uint64 // of the latest publish in the channel's stream
	Epoch   string
	Backlog []*frame.Delivery // the recovered publishes, oldest first

	// With AttachOptions.Users: one member for each client ID. The encoder must not keep the slice.
	Users []frame.Member
}

// Detached reports that an attach was refused or that an attachment has ended.
type Detached struct {
	Ref       int64
	Name      string
	Err       *errcode.Error // nil if the client asked to detach
	Permanent bool           // attaching again would fail in the same way
	Options   *AttachOptions // of the attachment or the refused request; may be nil
	Data      any            // for the caller of Conn.EndAttachment
}

// Result is the outcome of a publish or a presence change.
type Result struct {
	Ref      int64
	Serial   string // the position of the publish in its channel
	Messages int    // 0 for a presence change
	Err      *errcode.Error
}

// Notice is a message without parameters.
type Notice uint8

// The notices.
const (
	NoticeHeartbeat  Notice = iota // see Handshake.Heartbeats
	NoticeRenewToken               // the token will end soon, and the client should present a new one
	NoticePing                     // see Handshake.Bounce
)
