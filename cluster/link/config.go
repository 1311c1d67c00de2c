// Package link connects a node with its peers. It carries ordered messages and requests, shares the cluster listener with Raft and
// other services, and relays connections around a partial network partition. It does not know who the members are: its owner names
// the peers with [Manager.Reconcile].
//
// Each end of a link dials one connection and sends its frames on it. A session is one such pair of connections. Within a session,
// messages arrive in order and without gaps. When either connection breaks, both ends start a new session.
//
// Sending never blocks, so senders must keep the queue short. [Congestion] tells them when to slow down.
// Requests that leases and placement depend on bypass the queue on a separate control connection.
package link

import (
	"context"
	"log/slog"
	"net"
	"time"

	"innkeeper/actor/turn"
)

// KindReserved is the first kind of frame that the cluster itself uses.
const KindReserved = 0xf0

// Peer identifies one boot of a node.
type Peer struct{ Node, Boot string }

// Net dials other nodes. It reports a refused connection as syscall.ECONNREFUSED.
type Net interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// RequestHandler serves a request. ctx ends when the caller has given up or the session is over.
type RequestHandler func(ctx context.Context, from Peer, payload []byte) ([]byte, error)

// Config configures a Manager. Fields are required unless they are marked as optional.
type Config struct {
	Self      Peer
	Addr      string        // where peers reach this node's listener
	ClusterID func() string // returns "" until the node belongs to a cluster
	Net       Net
	Logger    *slog.Logger
	Boottime  func() time.Duration
	Turns     *turn.Turns // optional

	// Changed is called without locks after a link came up, went down or was refused. It must not block.
	Changed func()
	// OnTwin is called when another process with this node's ID connects, and reports whether this process gives way. Optional.
	OnTwin func(Twin) (yielded bool)

	Level    int                // this node's feature level; default protocol.LevelNewest
	Kinds    map[byte]int       // the level that introduced each kind of frame; optional
	Required func() Requirement // the cluster's feature level; called only after Start; optional

	Relay    bool                   // whether this node uses relays and acts as one
	CanRelay func(node string) bool // whether a peer may act as a relay; required with Relay

	IsCore    func(node string) bool // whether a peer can hold replicas
	IsControl func(kind byte) bool   // whether requests of a kind use the control connection

	PingEvery  time.Duration
	Timeout    time.Duration // a connection that is silent for this long is broken
	QueueBytes int           // bounds the frames that wait for one peer
	FrameMax   int           // larger messages are sent in chunks
}
