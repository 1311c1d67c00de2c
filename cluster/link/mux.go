package link

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// The first byte of a connection says what it is for.
const (
	serviceRaft = 'R'
	serviceLink = 'L'
)

// handshakesMax bounds connections that have not said yet what they are for.
const handshakesMax = 256

// mux shares the cluster listener between Raft and links. One goroutine accepts; each connection has one of its own until
// it is handed on.
type mux struct {
	ln        net.Listener
	handshake time.Duration
	link      func(net.Conn) // serves a link connection on the caller's goroutine
	services  []Service
	raft      *raftListener
	forwards  *forwardListener
	count     *counters
	wg        sync.WaitGroup
	slots     chan struct{}

	mu      sync.Mutex
	pending map[net.Conn]bool // in their handshake
	closed  bool
}

// Service is a further use of the cluster listener. Serve runs on the connection's goroutine, and must close the connection.
type Service struct {
	First byte
	Serve func(net.Conn)
}

func newMux(ln net.Listener, handshake time.Duration, link func(net.Conn), count *counters, services ...Service) *mux {
	m := &mux{
		ln: ln, handshake: handshake, link: link, count: count, services: services,
		raft:     &raftListener{addr: ln.Addr(), conns: make(chan raftConn, 16), done: make(chan struct{})},
		forwards: newForwardListener(ln.Addr()),
		slots:    make(chan struct{}, handshakesMax),
		pending:  map[net.Conn]bool{},
	}
	m.wg.Go(m.accept)
	return m
}

func (m *mux) accept() {
	for {
		conn, err := m.ln.Accept()
		if err != nil {
			m.mu.Lock()
			closed := m.closed
			m.mu.Unlock()
			if closed {
				return
			}
			// Out of descriptors, or the like: it may pass. A listener that somebody else closed keeps failing, slowly.
			time.Sleep(50 * time.Millisecond)
			continue
		}
		m.slots <- struct{}{} // the backlog waits in the kernel; each slot is free again after the handshake time at most
		m.wg.Go(func() { m.serve(conn) })
	}
}

// serve reads the first byte, of a Raft connection also whose it is, and hands the connection on.
func (m *mux) serve(conn net.Conn) {
	if !m.track(conn) {
		conn.Close()
		<-m.slots
		return
	}
	conn.SetReadDeadline(time.Now().Add(m.handshake))
	var first [1]byte
	var cluster string
	_, err := conn.Read(first[:])
	if err == nil && first[0] == serviceRaft {
		cluster, err = readShortString(conn)
	}
	conn.SetReadDeadline(time.Time{})
	ours := m.untrack(conn)
	<-m.slots
	other := slices.IndexFunc(m.services, func(s Service) bool { return s.First == first[0] })
	switch {
	case !ours:
		conn.Close()
	case err == nil && first[0] == serviceLink:
		m.link(conn)
	case err == nil && first[0] == serviceForward:
		m.forwards.push(conn)
	case err == nil && first[0] == serviceRaft:
		m.raft.push(raftConn{conn, cluster})
	case err == nil && other >= 0:
		m.services[other].Serve(conn)
	default:
		m.count.badFirstBytes.Add(1)
		conn.Close()
	}
}

// track makes close reach the connection; false after close.
func (m *mux) track(conn net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.pending[conn] = true
	}
	return !m.closed
}

func (m *mux) untrack(conn net.Conn) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.pending, conn)
	return !m.closed
}

// close stops accepting and ends what is in its handshake. Link connections must be ended by their owner, before wait.
func (m *mux) close() {
	m.mu.Lock()
	m.closed = true
	for conn := range m.pending {
		conn.Close()
	}
	m.mu.Unlock()
	m.ln.Close()
	m.raft.Close()
	m.forwards.Close()
}

func (m *mux) wait() { m.wg.Wait() }

// raftConn is a connection from a node's Raft.
type raftConn struct {
	net.Conn
	cluster string // that the node belongs to, as it says; "" for none
}

// raftListener is where Raft connections arrive.
type raftListener struct {
	addr  net.Addr
	conns chan raftConn
	once  sync.Once
	done  chan struct{}
}

// push hands a connection to Accept. When Raft is that far behind, the connection is closed: its peer dials again.
func (l *raftListener) push(conn raftConn) {
	select {
	case l.conns <- conn:
	default:
		conn.Close()
	}
	select {
	case <-l.done:
		l.drain() // Close may have drained before
	default:
	}
}

func (l *raftListener) drain() {
	for {
		select {
		case conn := <-l.conns:
			conn.Close()
		default:
			return
		}
	}
}

// Accept waits for the next Raft connection.
func (l *raftListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close ends Accept; the cluster listener itself goes on.
func (l *raftListener) Close() error {
	l.once.Do(func() { close(l.done) })
	l.drain()
	return nil
}

// Addr is the address of the cluster listener.
func (l *raftListener) Addr() net.Addr { return l.addr }

// RaftListener gives the Raft connections of the cluster listener. They arrive from Listen on. Closing it closes nothing else.
func (l *Manager) RaftListener() net.Listener {
	return &clusterFilter{raftListener: l.mux.raft, links: l}
}

// clusterFilter is the cluster listener as Raft sees it: with connections from its own cluster only.
type clusterFilter struct {
	*raftListener
	links *Manager
	warn  sync.Once // strangers keep asking
}

// Accept waits for the next Raft connection from this cluster, or from a node that belongs to none yet.
func (l *clusterFilter) Accept() (net.Conn, error) {
	for {
		conn, err := l.raftListener.Accept()
		if err != nil {
			return nil, err
		}
		theirs, mine := conn.(raftConn).cluster, l.links.hello("").clusterID
		if theirs == "" || mine == "" || theirs == mine {
			return conn, nil
		}
		conn.Close()
		l.links.count.linksRefused.Add(1)
		l.warn.Do(func() {
			l.links.log.Warn("refused a Raft connection from another cluster, which probably had a member at this address; remove that member from the other cluster",
				"from", conn.RemoteAddr(), "cluster", theirs, "here", mine)
		})
	}
}

// DialRaft connects to the Raft side of another node: where its link or gossip has it, and else at addr, where the log has it.
// It says whose this node is: another cluster may live at an address that was a member's once, and Raft itself would take any
// leader's word and give up its log for it.
func (l *Manager) DialRaft(ctx context.Context, node, addr string) (net.Conn, error) {
	id := l.hello("").clusterID
	preamble := append([]byte{serviceRaft, byte(len(id))}, id...)
	if p := l.peer(node); p != nil {
		return p.connectRaft(ctx, addr, preamble)
	}
	conn, _, err := dialService(ctx, l.net, []string{addr}, preamble...)
	return conn, err
}

// readShortString reads what DialRaft says behind the first byte.
func readShortString(r io.Reader) (cluster string, err error) {
	var n [1]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return "", err
	}
	b := make([]byte, n[0])
	_, err = io.ReadFull(r, b)
	return string(b), err
}

// dialService connects to the first address that answers (see dialAny) and says what for.
func dialService(ctx context.Context, n Net, addrs []string, preamble ...byte) (net.Conn, string, error) {
	conn, at, err := dialAny(ctx, n, addrs)
	if err != nil {
		return nil, at, err
	}
	if deadline, ok := ctx.Deadline(); ok {
		conn.SetWriteDeadline(deadline)
	}
	stop := context.AfterFunc(ctx, func() { conn.SetWriteDeadline(time.Now()) })
	_, err = conn.Write(preamble)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		conn.Close()
		return nil, at, err
	}
	conn.SetWriteDeadline(time.Time{})
	return conn, at, nil
}
