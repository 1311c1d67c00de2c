package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"

	"innkeeper/cluster/rawsocket"
	"innkeeper/cluster/ring"
	"innkeeper/cmd/internal/socket"
	"innkeeper/cmd/internal/testkit/process"
)

// bareCmd is one node of the bare cluster, which brings a message the way that Innkeeper does, and does nothing else: from the
// publisher's node to the owner, to a replica and back, and then to the subscribers and to the publisher. What it costs is what nobody can
// go below who takes these hops one message at a time.
type bareCmd struct {
	Node  int      `arg:"" help:"Its number."`
	Peers []string `arg:"" optional:"" help:"Addresses of the nodes before it, in their order."`
}

// A frame is its length in two bytes, and a parcel: the number of hops that are left, and the node of each; the number of targets, and the
// node and the socket of each; the payload, which a client gets as a WebSocket frame.
const bareTarget = 5

// bareNode reads each socket on a goroutine, which also writes what follows, with as few calls as Innkeeper itself.
type bareNode struct {
	id int

	mu      sync.Mutex
	nodes   map[int]*bareConn
	clients map[uint32]*bareConn
}

type bareConn struct {
	mu   sync.Mutex
	conn net.Conn
	out  []byte
}

// Run serves until the process is ended.
func (b bareCmd) Run() error {
	l, err := startBareNode(b.Node, b.Peers)
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	select {}
}

// startBareNode starts node id. It ends with the process, but for its listener.
func startBareNode(id int, peers []string) (net.Listener, error) {
	n := &bareNode{id: id, nodes: map[int]*bareConn{}, clients: map[uint32]*bareConn{}}
	for peer, addr := range peers {
		raw, err := net.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		conn := rawsocket.New(raw)
		if _, err := conn.Write([]byte{byte(id)}); err != nil {
			return nil, err
		}
		n.nodes[peer] = &bareConn{conn: conn}
		go n.serve(conn, bufio.NewReader(conn))
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go n.greet(rawsocket.New(conn))
		}
	}()
	return l, nil
}

// bareClient is what a client says first, where a node says its number. The answer is the number of its socket.
const bareClient = 0xff

func (n *bareNode) greet(conn net.Conn) {
	r := bufio.NewReader(conn)
	who, err := r.ReadByte()
	if err != nil {
		return
	}
	c := &bareConn{conn: conn}
	n.mu.Lock()
	socket := uint32(len(n.clients))
	if who == bareClient {
		n.clients[socket] = c
	} else {
		n.nodes[int(who)] = c
	}
	n.mu.Unlock()
	if who == bareClient {
		conn.Write(binary.LittleEndian.AppendUint32(nil, socket))
	}
	n.serve(conn, r)
}

func (n *bareNode) serve(conn net.Conn, r *bufio.Reader) {
	defer conn.Close()
	parcel := make([]byte, 0, 1<<16)
	for {
		var size [2]byte
		if _, err := io.ReadFull(r, size[:]); err != nil {
			return
		}
		parcel = parcel[:binary.LittleEndian.Uint16(size[:])]
		if _, err := io.ReadFull(r, parcel); err != nil {
			return
		}
		n.forward(parcel)
	}
}

// forward brings a parcel to where it goes next.
func (n *bareNode) forward(parcel []byte) {
	hops, rest := parcel[1:1+parcel[0]], parcel[1+parcel[0]:]
	if len(hops) > 0 {
		n.node(int(hops[0])).send([]byte{byte(len(hops) - 1)}, hops[1:], rest)
		return
	}
	targets, payload := rest[1:1+bareTarget*int(rest[0])], rest[1+bareTarget*int(rest[0]):]
	for len(targets) > 0 {
		to, same := int(targets[0]), bareTarget
		for same < len(targets) && int(targets[same]) == to {
			same += bareTarget
		}
		if to != n.id {
			n.node(to).send([]byte{0, byte(same / bareTarget)}, targets[:same], payload)
		} else {
			for i := 0; i < same; i += bareTarget {
				n.client(binary.LittleEndian.Uint32(targets[i+1:])).deliver(payload)
			}
		}
		targets = targets[same:]
	}
}

func (n *bareNode) node(id int) *bareConn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.nodes[id]
}

func (n *bareNode) client(id uint32) *bareConn {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.clients[id]
}

// send writes a parcel of these parts.
func (c *bareConn) send(parts ...[]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = append(c.out[:0], 0, 0)
	for _, p := range parts {
		c.out = append(c.out, p...)
	}
	binary.LittleEndian.PutUint16(c.out, uint16(len(c.out)-2))
	c.conn.Write(c.out) // a peer that is gone shows in the count of the load
}

func (c *bareConn) deliver(payload []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = socket.AppendServerFrame(c.out[:0], socket.OpText, payload)
	c.conn.Write(c.out)
}

// bareCluster is what the clients know of it: who is attached where. That costs its nodes nothing.
type bareCluster struct {
	nodes []string // addresses

	mu       sync.Mutex
	attached map[string][]*bareSpeaker
}

// startBare starts a bare cluster.
func startBare(ctx context.Context, dir string, nodes int) (*broker, error) {
	self, err := os.Executable()
	if err == nil {
		dir, err = os.MkdirTemp(dir, "innkeeper-bare-")
	}
	if err != nil {
		return nil, err
	}
	c := &bareCluster{attached: map[string][]*bareSpeaker{}}
	b := &broker{nodes: nodes, connect: c.connect}
	b.stop = func() {
		for _, p := range b.servers {
			p.Stop()
		}
		os.RemoveAll(dir)
	}
	for i := range nodes {
		p, err := process.Start(filepath.Join(dir, strconv.Itoa(i)), append([]string{self, "bare", strconv.Itoa(i)}, c.nodes...)...)
		if err == nil {
			b.servers = append(b.servers, p)
			var addr string
			addr, err = firstLine(ctx, p)
			c.nodes = append(c.nodes, addr)
		}
		if err != nil {
			b.stop()
			return nil, err
		}
	}
	return b, nil
}

// bareSpeaker is a client of a bare cluster.
type bareSpeaker struct {
	cluster *bareCluster
	node    int
	socket  uint32
	conn    net.Conn
	done    chan struct{}
	closing atomic.Bool
	err     error // after done

	mu  sync.Mutex // writes
	out []byte
}

func (c *bareCluster) connect(ctx context.Context, node int, onMessage func([]byte)) (speaker, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.nodes[node])
	if err != nil {
		return nil, err
	}
	r := bufio.NewReaderSize(conn, 4<<10)
	var number [4]byte
	if _, err = conn.Write([]byte{bareClient}); err == nil {
		_, err = io.ReadFull(r, number[:])
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	s := &bareSpeaker{cluster: c, node: node, socket: binary.LittleEndian.Uint32(number[:]), conn: conn, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		defer conn.Close()
		err := socket.Read(r, func(_ byte, payload []byte) error {
			onMessage(payload)
			return nil
		})
		if !s.closing.Load() {
			s.err = err
		}
	}()
	return s, nil
}

// Attach implements speaker.
func (s *bareSpeaker) Attach(_ context.Context, channel string) error {
	s.cluster.mu.Lock()
	defer s.cluster.mu.Unlock()
	s.cluster.attached[channel] = append(s.cluster.attached[channel], s)
	return nil
}

// Detach implements speaker.
func (s *bareSpeaker) Detach(context.Context, string) error {
	return errors.New("bench: nobody leaves a channel of the bare cluster")
}

// Publish implements speaker.
func (s *bareSpeaker) Publish(channel, data string) error {
	s.cluster.mu.Lock()
	targets := append([]*bareSpeaker{s}, s.cluster.attached[channel]...)
	s.cluster.mu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = append(appendRoute(append(s.out[:0], 0, 0), s.node, channel, len(s.cluster.nodes)), byte(len(targets)))
	for node := range s.cluster.nodes {
		for _, t := range targets {
			if t.node == node {
				s.out = binary.LittleEndian.AppendUint32(append(s.out, byte(node)), t.socket)
			}
		}
	}
	s.out = append(s.out, data...)
	binary.LittleEndian.PutUint16(s.out, uint16(len(s.out)-2))
	_, err := s.conn.Write(s.out)
	return err
}

// Ended implements speaker.
func (s *bareSpeaker) Ended() error {
	select {
	case <-s.done:
		return fmt.Errorf("connection ended: %w", s.err)
	default:
		return nil
	}
}

// Close implements speaker.
func (s *bareSpeaker) Close() {
	s.closing.Store(true)
	s.conn.Close()
	<-s.done
}

// appendRoute appends the hops from a publisher's node to the owner of a channel, to its replica and back.
func appendRoute(dst []byte, from int, channel string, nodes int) []byte {
	place := int(ring.Hash("", channel) % (1 << 30))
	owner, replica := place%nodes, 0
	if nodes > 1 {
		replica = (owner + 1 + place/nodes%(nodes-1)) % nodes
	}
	count, at := len(dst), from
	dst = append(dst, 0)
	for _, next := range []int{owner, replica, owner} {
		if next != at {
			dst, at = append(dst, byte(next)), next
		}
	}
	dst[count] = byte(len(dst) - count - 1)
	return dst
}
