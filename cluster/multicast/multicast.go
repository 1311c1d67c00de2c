// Package multicast sends one copy of a message to each remote region, where a forwarder passes it on to the other nodes.
//
// Everything that a sender has for a node in another region belongs to a stream, which lasts as long as the session of their link.
// Frames are numbered. They travel on the link or through the forwarder, and the receiver delivers each number once and in order. The
// sender keeps a forwarded frame until it is acknowledged, and resends it on the link if the forwarder fails. A stream therefore has the
// guarantees of the link, whatever the forwarder drops or delays: frames are lost only when the session ends.
package multicast

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"innkeeper/actor/std/sleep"
)

// tickEvery is the interval of acknowledgments, and the unit of all timeouts. Counting ticks instead of reading a clock keeps a sender
// that was itself paused from blaming its forwarders.
const tickEvery = 250 * time.Millisecond

// ticks is a time or a duration in units of tickEvery.
type ticks uint64

const second = ticks(time.Second / tickEvery)

// Peer is one boot of a node.
type Peer struct{ Node, Boot string }

// Member is a live member of the cluster.
type Member struct {
	Peer
	Region  string
	Leaving bool
}

// Network is what a Node needs from the cluster. Only Dial may block, and no method may call the Node.
type Network interface {
	Members() []Member
	// Session identifies the session of the link to a boot. It is 0 if the link is down, or if the peer does not support this package.
	Session(Peer) uint64
	// Send queues header and payload as one frame for the peer's Handle, and copies both. The frames of a session arrive in order, and
	// are lost only from its end. Send returns false if the frame was not queued. Session 0 means any session.
	Send(node string, session uint64, header, payload []byte) bool
	// Reset ends the session of a link.
	Reset(node string)
	// Dial opens a connection that the peer passes to Accept.
	Dial(context.Context, Peer) (net.Conn, error)
}

// Config describes a Node.
type Config struct {
	Self Peer
	// Region is that of this node. It is empty if this node sends nothing; it can still receive and forward.
	Region string
	// Deliver receives the payloads of a sender, one at a time and in order. It must not block or modify the payload.
	Deliver func(from Peer, payload []byte)
	Logger  *slog.Logger
}

// Node is the sender, forwarder and receiver of one boot. Attach must be called first; all other methods are safe for concurrent use.
type Node struct {
	sender    sender
	forwarder forwarder
	receiver  receiver

	used    chan struct{} // closed when the node has work; without regions, it never runs a timer
	useOnce sync.Once
}

// New returns a Node that is not attached yet.
func New(cfg Config) *Node {
	n := &Node{used: make(chan struct{})}
	n.sender = sender{self: cfg.Self, home: cfg.Region, log: cfg.Logger, regions: map[string]*region{}, destinations: map[Peer]*destination{}}
	n.receiver = receiver{deliver: cfg.Deliver, log: cfg.Logger, bySender: map[string]*inStream{}, byID: map[uint64]*inStream{}}
	n.forwarder = forwarder{self: cfg.Self, local: &n.receiver, tables: map[Peer]*table{}}
	n.forwarder.feeds.init(cfg.Logger)
	if cfg.Region != "" {
		n.use()
	}
	return n
}

// Attach connects the node to the cluster.
func (n *Node) Attach(network Network) {
	n.sender.net, n.receiver.net, n.forwarder.net, n.forwarder.feeds.dial = network, network, network, network.Dial
}

func (n *Node) use() { n.useOnce.Do(func() { close(n.used) }) }

// Run does the periodic work until ctx ends. It then closes the connections that the node has dialed.
func (n *Node) Run(ctx context.Context) {
	defer n.forwarder.feeds.close()
	select {
	case <-n.used:
	case <-ctx.Done():
		return
	}
	ticker := time.NewTicker(tickEvery)
	defer ticker.Stop()
	for now := ticks(1); ; now++ {
		if !sleep.Until(ctx, ticker.C) {
			return
		}
		n.sender.tick(now)
		n.receiver.acknowledge()
		if now%(10*second) == 0 {
			n.receiver.sweep()
			n.forwarder.sweep()
		}
	}
}

// Handle takes a frame from the link with a peer. Calls for one peer must be sequential. It does not block, and it keeps the frame.
func (n *Node) Handle(from Peer, frame []byte) {
	m, err := decode(frame)
	if err != nil {
		n.receiver.log.Error("malformed multicast frame; resetting the link", "peer", from.Node, "reason", err)
		n.receiver.net.Reset(from.Node)
		return
	}
	switch m := m.(type) {
	case open:
		n.use()
		n.receiver.open(from, m.stream)
	case direct:
		n.receiver.direct(from, m)
	case ack:
		n.sender.acknowledged(from, m)
	case probe:
		n.forwarder.probe(from, m)
	case forward:
		n.forwarder.forward(from, m)
	}
}

// Accept reads from a forwarder's connection until it or ctx ends, and closes it.
func (n *Node) Accept(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	readFeed(conn, n.receiver.forwarded)
}

// Send sends a payload to one node, in order with those of Multicast. If the node has no stream, for example because it is in this
// region, Send calls plain instead. The result is false if the payload was not queued, and the session is then over.
func (n *Node) Send(to Peer, encode func() []byte, plain func(Peer) bool) bool {
	return n.sender.send(to, encode, plain)
}

// Multicast is Send for several nodes. It calls encode at most once and keeps the result. It returns the number of nodes for
// which the payload was not queued.
func (n *Node) Multicast(to []Peer, encode func() []byte, plain func(Peer) bool) (unsent int) {
	return n.sender.multicast(to, encode, plain)
}

// Stats describes the work of a Node. Copies equals Messages while all forwarders work.
type Stats struct {
	Messages  uint64 // calls of Multicast, counted once for each remote region with a recipient
	Copies    uint64 // copies of those payloads that were sent to remote regions
	Forwarded uint64 // payloads that this node passed on as a forwarder
	Direct    int    // remote nodes that currently get their own copies, although their region has other nodes
}

// Stats returns the current figures.
func (n *Node) Stats() Stats {
	s := n.sender.stats()
	s.Forwarded = n.forwarder.forwarded.Load()
	return s
}
