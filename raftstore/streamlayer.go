package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// stream is raft's way to other nodes, over the listener and dial function of Config. It knows every open connection,
// so that a node can be cut from the network at once: raft's own transport leaves accepted ones to the other side.
//
// Towards raft's transport it uses node ids as addresses (see byNodeID). Where a node is, it asks Config.DialNode on each
// dial: the addresses in the log are corrected by a leader, and without these connections there is none.
type stream struct {
	listener net.Listener
	dial     func(ctx context.Context, node, addr string) (net.Conn, error)
	self     string                   // node id
	addrOf   func(node string) string // where the log has a node; "" if it is not a server

	levels streamLevels

	patience time.Duration // how long a request may arrive without progress

	ctx    context.Context // ends with Close
	cancel context.CancelFunc

	mu     sync.Mutex
	conns  map[*streamConn]struct{} // guarded by mu
	closed bool                     // guarded by mu
}

func newStream(c *Config, addrOf func(node string) string) *stream {
	s := &stream{
		listener: c.Listener, dial: c.DialNode, self: c.NodeID, addrOf: addrOf,
		patience: c.RPCTimeout, conns: map[*streamConn]struct{}{},
		levels: streamLevels{mine: c.Level, inForce: func() Level { return LevelReleased }, linked: c.Linked, log: c.Logger},
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// byNodeID has raft's transport use the node id as the address of a server, for three purposes:
//   - it dials it: see stream.Dial;
//   - it pools connections by it, so that a connection serves the node that it was made for, wherever that node moves;
//   - it introduces this node by it in every request. Followers remember by this name for whom they voted in a term. If nodes
//     that exchange their addresses were remembered by address, two of them could win the same term.
//
// Released nodes introduce themselves by their address. They and newer ones only compare such names.
type byNodeID struct{}

// ServerAddr implements raft.ServerAddressProvider.
func (byNodeID) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	return raft.ServerAddress(id), nil
}

// address is a name of a node as a net.Addr.
type address string

func (a address) Network() string { return "tcp" }
func (a address) String() string  { return string(a) }

func (s *stream) Addr() net.Addr { return address(s.self) }

func (s *stream) Accept() (net.Conn, error) {
	c, err := s.listener.Accept()
	if err != nil {
		return nil, err
	}
	return s.track(&streamConn{Conn: c, unread: true, patience: s.patience})
}

var errNoServer = errors.New("it is not in the Raft configuration")

// Dial connects to a node; see byNodeID.
func (s *stream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	node := string(to)
	addr := s.addrOf(node)
	if addr == "" {
		return nil, fmt.Errorf("dial node %s: %w", node, errNoServer)
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	c, err := s.dial(ctx, node, addr)
	if err != nil {
		return nil, err
	}
	greeting, level := s.levels.greeting(node)
	sc, err := s.track(&streamConn{Conn: c, dialed: node, greeting: greeting, level: level})
	if err == nil && level < s.levels.inForce() { // it rose meanwhile, and closeOlder may have come before
		sc.Close()
		return nil, fmt.Errorf("dial %s: the cluster's feature level was raised", to)
	}
	return sc, err
}

func (s *stream) track(sc *streamConn) (net.Conn, error) {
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

// Close cuts this node off: when it returns nothing is sent or received any more. It may be called again.
func (s *stream) Close() error {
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

// streamVersion begins what a connection begins with: this byte, uvarint length, id of the node that is meant. Raft itself
// takes whoever answers for that node. A new node at the address of a dead one would answer in its place, and has forgotten
// all that the other had agreed to: with its vote, one could lead who lacks what was committed.
const streamVersion = 1

type streamConn struct {
	net.Conn
	stream   *stream
	dialed   string // the node; "" if the connection was accepted
	greeting []byte // dialed: goes before what is written first; nil when it has gone. Of the writer
	unread   bool   // accepted: the greeting is still to be read. Of the reader
	level    Level  // the other side understands at least that; 0 until the greeting is read. Guarded by stream.mu

	patience  time.Duration // accepted: see stream.patience. 0: any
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
	if c.patience == 0 {
		return c.Conn.Read(b)
	}
	return c.readRequest(b)
}

// readRequest reads from an accepted connection, which may be idle for any time between requests, but not within one. Raft does
// nothing else while it receives a snapshot: without the deadline it would neither vote nor elect until TCP notices that the
// leader is gone.
func (c *streamConn) readRequest(b []byte) (int, error) {
	if c.arriving {
		c.SetReadDeadline(time.Now().Add(c.patience))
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
	levels := head[0] == streamVersionLevels && c.stream.levels.mine > LevelReleased
	if head[0] != streamVersion && !levels || head[1] > 127 {
		return fmt.Errorf("connection of another version: it begins with %x", head)
	}
	node := make([]byte, head[1])
	if _, err := io.ReadFull(c.Conn, node); err != nil {
		return err
	}
	if string(node) != c.stream.self {
		return fmt.Errorf("connection is for node %q, which is not here", node)
	}
	return c.judgeLevel(head[0])
}

func (c *streamConn) Close() error {
	c.stream.mu.Lock()
	delete(c.stream.conns, c)
	c.stream.mu.Unlock()
	return c.Conn.Close()
}
