package raftnet

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Stream implements raft.StreamLayer. It tracks every connection, so that Close can disconnect a node immediately; Raft's own transport
// leaves accepted connections open.
//
// It uses node IDs as addresses (see [ByNodeID]), and calls Config.Dial for each connection. Only a leader can correct the addresses in
// the Raft configuration, and an election needs these connections.
type Stream struct {
	listener net.Listener
	dial     func(ctx context.Context, node, addr string) (net.Conn, error)
	self     string                   // node id
	addrOf   func(node string) string // where the log has a node; "" if it is not a server

	levels streamLevels

	timeout time.Duration // how long a request may arrive without progress

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	mu     sync.Mutex
	conns  map[*streamConn]struct{} // guarded by mu
	closed bool                     // guarded by mu
}

// Config holds the dependencies of a Stream.
type Config struct {
	NodeID   string
	Listener net.Listener // Close closes it
	// Dial connects to a node at its current address. addr is the address in the Raft configuration, which may be outdated.
	Dial func(ctx context.Context, node, addr string) (net.Conn, error)
	// AddrOf returns a node's address in the Raft configuration, or "" if it is not a server.
	AddrOf func(node string) string
	// Timeout limits a pause within an incoming request. 0 means no limit.
	Timeout time.Duration

	Level   int                   // the highest feature level that this node supports
	InForce func() int            // the cluster's feature level
	Linked  func(node string) int // the level that a running node has announced on its link, or 0
	Logger  *slog.Logger
}

// NewStream returns a stream layer. The caller must close it.
func NewStream(c Config) *Stream {
	s := &Stream{
		listener: c.Listener, dial: c.Dial, self: c.NodeID, addrOf: c.AddrOf,
		timeout: c.Timeout, conns: map[*streamConn]struct{}{},
		levels: streamLevels{mine: c.Level, inForce: c.InForce, linked: c.Linked, log: c.Logger},
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// ByNodeID makes Raft's transport use a node's ID as its address. This has three effects:
//   - [Stream.Dial] receives the ID.
//   - Connections are pooled by ID, so a connection always serves the node that it was made for.
//   - Requests name their sender by ID, and followers record their vote under that name. With addresses, two nodes that have exchanged
//     them could win the same term.
type ByNodeID struct{}

// ServerAddr implements raft.ServerAddressProvider.
func (ByNodeID) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// address is a name of a node as a net.Addr.
type address string

func (a address) Network() string { return "tcp" }

func (a address) String() string { return string(a) }

func (s *Stream) Addr() net.Addr { return address(s.self) }

func (s *Stream) Accept() (net.Conn, error) {
	c, err := s.listener.Accept()
	if err != nil {
		return nil, err
	}
	return s.track(&streamConn{Conn: c, unread: true, timeout: s.timeout})
}

// ErrNoServer is the error of dialing a node that is not a Raft server.
var ErrNoServer = errors.New("it is not in the Raft configuration")

// Dial connects to a node; see ByNodeID.
func (s *Stream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	node := string(to)
	addr := s.addrOf(node)
	if addr == "" {
		return nil, fmt.Errorf("dial node %s: %w", node, ErrNoServer)
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	c, err := s.dial(ctx, node, addr)
	if err != nil {
		return nil, err
	}
	greeting, level := s.levels.greeting(node)
	sc, err := s.track(&streamConn{Conn: c, dialed: node, greeting: greeting, level: level})
	if err == nil && level < s.levels.inForce() { // it rose meanwhile, and CloseOlder may have come before
		sc.Close()
		return nil, fmt.Errorf("dial %s: the cluster's feature level was raised", to)
	}
	return sc, err
}

func (s *Stream) track(sc *streamConn) (net.Conn, error) {
	sc.stream = s
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		sc.Conn.Close()
		return nil, net.ErrClosed
	}
	s.conns[sc] = struct{}{}
	s.mu.Unlock()
	return sc, nil
}

// Close closes the listener and all connections. Nothing is sent or received after it returns. It is idempotent.
func (s *Stream) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	conns := s.conns
	s.conns = map[*streamConn]struct{}{}
	s.mu.Unlock()
	s.cancel()
	err := s.listener.Close()
	for c := range conns {
		c.Conn.Close()
	}
	return err
}

// Done returns a channel that Close closes.
func (s *Stream) Done() <-chan struct{} { return s.ctx.Done() }

// streamVersion begins what a connection begins with: this byte, uvarint length, id of the node that is meant, and a byte each
// for the level that the dialer supports and the level in force. Raft itself takes whoever answers for that node. A new node at the
// address of a dead one would answer in its place, and has forgotten all that the other had agreed to: with its vote, one could lead
// who lacks what was committed.
const streamVersion = 2

type streamConn struct {
	net.Conn
	stream   *Stream
	dialed   string // the node; "" if the connection was accepted
	greeting []byte // dialed: goes before what is written first; nil when it has gone. Of the writer
	unread   bool   // accepted: the greeting is still to be read. Of the reader
	level    int    // the other side understands at least that; 0 until the greeting is read. Guarded by stream.mu

	timeout   time.Duration // accepted: see Config.Timeout. 0: any
	arriving  bool          // a request has begun and is not answered. Of who serves it
	deadlined bool          // reading has a deadline. Likewise
}

func (c *streamConn) Write(b []byte) (int, error) {
	c.arriving = false // on accepted connections only answers are written
	if c.greeting == nil {
		return c.Conn.Write(b)
	}
	greeting := c.greeting
	c.greeting = nil
	n, err := c.Conn.Write(append(greeting, b...))
	return max(n-len(greeting), 0), err
}

func (c *streamConn) Read(b []byte) (int, error) {
	if c.unread {
		if err := c.greeted(); err != nil {
			c.Close()
			return 0, err
		}
		c.unread = false
	}
	if c.timeout == 0 {
		return c.Conn.Read(b)
	}
	return c.readRequest(b)
}

// readRequest reads from an accepted connection, which may be idle for any time between requests, but not within one. Raft does
// nothing else while it receives a snapshot: without the deadline it would neither vote nor elect until TCP notices that the
// leader is gone.
func (c *streamConn) readRequest(b []byte) (int, error) {
	if c.arriving {
		c.SetReadDeadline(time.Now().Add(c.timeout))
	} else if c.deadlined {
		c.SetReadDeadline(time.Time{})
	}
	c.deadlined = c.arriving
	n, err := c.Conn.Read(b)
	c.arriving = true
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.Close() // raft reads on, to skip the rest of the snapshot
	}
	return n, err
}

// greeted reads the greeting.
func (c *streamConn) greeted() error {
	var head [2]byte // an id has no more than 127 bytes
	if _, err := io.ReadFull(c.Conn, head[:]); err != nil {
		return err
	}
	if head[0] != streamVersion || head[1] > 127 {
		return fmt.Errorf("connection of another version: it begins with %x", head)
	}
	node := make([]byte, head[1])
	if _, err := io.ReadFull(c.Conn, node); err != nil {
		return err
	}
	if string(node) != c.stream.self {
		return fmt.Errorf("connection is for node %q, which is not here", node)
	}
	return c.checkLevel()
}

func (c *streamConn) Close() error {
	c.stream.mu.Lock()
	delete(c.stream.conns, c)
	c.stream.mu.Unlock()
	return c.Conn.Close()
}
