package link

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/actor/turn"
	"innkeeper/cluster/protocol"
)

// duplicateFor is how recently a boot must have been heard for another boot of the same node to be taken for a second
// process. When a process is killed, its connections end at once.
const duplicateFor = 2 * time.Second

// Manager holds all links of a node, including the one to itself. Its methods are safe for concurrent use, but handlers must be
// registered before Start.
type Manager struct {
	Congestion Congestion

	// Static after construction.
	me         Peer
	net        Net
	log        *slog.Logger
	count      *counters
	now        func() time.Duration // boottime
	hello      func(want string) hello
	changed    func() // called without locks after a link came, went or was refused; does not block
	pingEvery  time.Duration
	timeout    time.Duration
	frameMax   int
	queueBytes int
	requests   *requests
	local      *selfLink
	turns      *turn.Turns
	level      int                // what this node understands
	needs      func() Requirement // the level in force; called while links are open only. Nil: any will do
	kinds      [256]int           // the level that brought each kind of frame
	relay      bool               // see Config.Relay
	twin       func(Twin) (yielded bool)
	canRelay   func(node string) bool
	isCore     func(node string) bool
	relaying   []Service
	mux        *mux // set by Listen

	othersRunnable func() bool // static; see runQueue

	// Written before start, read after.
	handlers [256]func(Peer, []byte)
	borrowed kindSet // see HandleBorrowed
	servers  [256]RequestHandler

	left    atomic.Bool   // a link may have left frames for a turn
	session atomic.Uint64 // last one given out, over all links
	tunnels atomic.Int64  // connections that this node relays
	peers   atomic.Pointer[map[string]*peerLink]

	wg     sync.WaitGroup
	ctx    context.Context
	cancel context.CancelFunc

	mu     sync.Mutex // guards what follows, and replacing peers
	open   bool       // between start and close
	closed bool
	older  map[Peer]int // the levels of the processes that were refused as too old
}

// New returns a Manager without links. Register handlers, then call Listen and Start.
func New(cfg Config) *Manager {
	l := &Manager{
		me: cfg.Self, net: cfg.Net, log: cfg.Logger, count: new(counters), now: cfg.Boottime,
		changed: cfg.Changed, needs: cfg.Required, twin: cfg.OnTwin, canRelay: cfg.CanRelay, isCore: cfg.IsCore,
		level: cmp.Or(cfg.Level, protocol.LevelNewest), older: map[Peer]int{}, relay: cfg.Relay,
		turns: cfg.Turns, pingEvery: cfg.PingEvery, timeout: cfg.Timeout, frameMax: cfg.FrameMax, queueBytes: cfg.QueueBytes,
	}
	l.hello = func(want string) hello {
		return hello{version: Version, clusterID: cfg.ClusterID(), from: cfg.Self, addr: cfg.Addr, want: want}
	}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	for kind, since := range cfg.Kinds {
		l.kinds[kind] = since
	}
	l.othersRunnable = new(runQueue).isBusy
	l.Congestion = Congestion{l}
	l.servers[kindQueueDelay] = l.Congestion.serveQueueDelay
	l.relaying = tunnels{l}.services()
	l.requests = newRequests(l, cfg.IsControl)
	l.local = newSelfLink(l)
	l.peers.Store(&map[string]*peerLink{})
	l.turns.Join(l)
	return l
}

// Handle registers the handler for messages of a kind. It runs on the link's read loop, in the order of sending, and must not block.
func (l *Manager) Handle(kind byte, fn func(from Peer, payload []byte)) { l.handlers[kind] = fn }

// HandleBorrowed is Handle for a handler that keeps no reference to the payload after it returns. That saves a copy of each message.
func (l *Manager) HandleBorrowed(kind byte, fn func(from Peer, payload []byte)) {
	l.handlers[kind], l.borrowed[kind] = fn, true
}

// HandleRequest registers the handler for requests of a kind. Each call has its own goroutine.
func (l *Manager) HandleRequest(kind byte, fn RequestHandler) { l.servers[kind] = fn }

// RequestHandler returns the handler for requests of a kind, or nil.
func (l *Manager) RequestHandler(kind byte) RequestHandler { return l.servers[kind] }

// Listen takes over the cluster listener. Raft connections are accepted at once, and links from Start on. A connection must name its
// service within the handshake timeout.
func (l *Manager) Listen(ln net.Listener, handshake time.Duration, services ...Service) {
	services = append(services, Service{serviceControl, l.requests.control.accept})
	l.mux = newMux(ln, handshake, l.accept, l.count, slices.Concat(services, l.relaying)...)
}

// Start allows links to be established.
func (l *Manager) Start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open = !l.closed; !l.open {
		return
	}
	l.wg.Go(func() { l.local.run(l.ctx) })
	if l.relay {
		l.wg.Go(func() { runRelaySelector(l) })
	}
}

// Close closes the listener and all links. It must follow Listen.
func (l *Manager) Close() {
	l.mux.close()
	l.mu.Lock()
	l.open, l.closed = false, true
	l.mu.Unlock()
	l.cancel()
	for _, p := range *l.peers.Load() {
		p.reset()
	}
	l.requests.dropAll()
}

// Wait waits for all goroutines after Close.
func (l *Manager) Wait() {
	l.mux.wait()
	l.wg.Wait()
}

// Connect starts a link to a node that Reconcile has not named yet.
func (l *Manager) Connect(node, addr string) { l.ensure(node, addr) }

// Reset begins a new session with a node, at both ends. For this node itself, queued messages are dropped.
func (l *Manager) Reset(node string) {
	if node == l.me.Node {
		l.local.reset()
	} else if p := l.peer(node); p != nil {
		p.reset()
	}
}

// DialService connects directly to a Service at an address.
func (l *Manager) DialService(ctx context.Context, addr string, first byte) (net.Conn, error) {
	conn, _, err := dialService(ctx, l.net, []string{addr}, first)
	return conn, err
}

func (l *Manager) peer(node string) *peerLink { return (*l.peers.Load())[node] }

// ensure finds or makes the link to a node; nil when links are not open.
func (l *Manager) ensure(node string, addrs ...string) *peerLink {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.find(node, addrs)
}

// admit is ensure for a node that has dialed: Reconcile leaves the link alone until admitted is called.
func (l *Manager) admit(node, addr string) *peerLink {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.find(node, []string{addr})
	if p != nil {
		p.admitting++
	}
	return p
}

func (l *Manager) admitted(p *peerLink) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p.admitting--
}

// find is ensure with mu held.
func (l *Manager) find(node string, addrs []string) *peerLink {
	if !l.open {
		return nil
	}
	if p := l.peer(node); p != nil {
		return p
	}
	ctx, cancel := context.WithCancel(l.ctx)
	p := &peerLink{links: l, node: node, stop: cancel, wake: wakeup.New(), addrs: addrs, bulk: make(chan struct{}, 1), drained: wakeup.New()}
	peers := maps.Clone(*l.peers.Load())
	peers[node] = p
	l.peers.Store(&peers)
	l.wg.Go(func() { p.run(ctx) })
	return p
}

// Reconcile makes the links those of want (node id → addresses, best first). A link that the other end keeps up stays.
func (l *Manager) Reconcile(want map[string][]string) {
	for node, addrs := range want {
		if node == l.me.Node {
			continue
		}
		if p := l.ensure(node, addrs...); p != nil {
			p.aim(addrs)
		}
	}
	l.mu.Lock()
	peers := maps.Clone(*l.peers.Load())
	for node, p := range peers {
		if _, wanted := want[node]; !p.retain(wanted, time.Now()) {
			p.stop()
			delete(peers, node)
		}
	}
	l.peers.Store(&peers)
	l.mu.Unlock()
}

// relayRetention is how long a link that is no longer wanted stays if it uses a relay, or is about to. A partial partition can cost a
// node its membership, and it then returns with a new boot ID. Without the retained path, this end would begin its search only after the
// other end has finished its own, and each takes seconds between regions.
const relayRetention = 30 * time.Second

// retain reports whether Reconcile keeps the link. The caller holds links.mu.
func (p *peerLink) retain(wanted bool, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if wanted || p.in != nil || p.admitting > 0 {
		p.unusedSince = time.Time{}
		return true
	}
	if p.unusedSince.IsZero() {
		p.unusedSince = now
	}
	return now.Before(p.keepUntil) || (len(p.path.via) > 0 || p.searching) && now.Sub(p.unusedSince) < relayRetention
}

// ConfirmCluster greets all over again, now that this node knows its cluster, whoever had not named that cluster: it may
// belong to another.
func (l *Manager) ConfirmCluster(id string) {
	for _, p := range *l.peers.Load() {
		p.mu.Lock()
		stranger := p.out != nil && p.out.cluster != id || p.in != nil && p.in.cluster != id
		p.mu.Unlock()
		if stranger {
			p.reset()
		}
	}
}

// accept serves a connection whose first byte asked for a link, on the caller's goroutine.
func (l *Manager) accept(conn net.Conn) {
	defer conn.Close()
	unwatch := context.AfterFunc(l.ctx, func() { conn.Close() })
	defer unwatch()
	conn.SetDeadline(time.Now().Add(l.timeout))
	said, h, err := readHello(conn)
	if err != nil {
		l.log.Debug("no handshake on a cluster connection", "from", conn.RemoteAddr(), "reason", err)
		return
	}
	me := l.hello("")
	r := me.judge(h)
	if r == refusedDuplicate && h.want == l.me.Node && h.from.Boot != l.me.Boot && l.twin != nil {
		if l.twin(Twin{h.from.Boot, h.addr}) {
			r = refusedClosed
		}
		writeHello(conn, r, me)
		return
	}
	if r == welcome {
		if need, older := l.refuseOlder(h.from, levelOf(said)); older {
			l.count.linksRefused.Add(1)
			r, me.want = refusedLevel, need.Release
			if levelOf(said) == levelReleased {
				r, me.want = refusedVersion, ""
			}
			writeHello(conn, r, me)
			return
		}
	}
	var p *peerLink
	if r == welcome {
		if p = l.admit(h.from.Node, h.addr); p == nil {
			r = refusedClosed
		} else if p.occupied(h.from.Boot) {
			r = refusedDuplicate
		}
	}
	if err := writeHello(conn, r, me); err != nil || r != welcome {
		if p != nil {
			l.admitted(p)
		}
		if r != welcome && r != refusedClosed && h.from != l.me { // at an address that it had before, a node may reach itself
			l.count.linksRefused.Add(1)
			l.log.Log(l.ctx, r.level(), "refused a link", "from", conn.RemoteAddr(), "peer", h.from.Node, "cluster", h.clusterID, "reason", r.String())
		}
		return
	}
	conn.SetDeadline(time.Time{})

	in := &inbound{conn: conn, from: h.from, level: levelOf(said), cluster: h.clusterID, addr: h.addr, pair: make(chan struct{}), done: make(chan struct{})}
	in.heard.Store(int64(l.now()))
	ctx, cancel := context.WithCancel(l.ctx)
	in.end = func() { cancel(); conn.Close() }
	p.took(in)
	l.admitted(p)
	err = p.receive(ctx, in)
	cancel()
	l.log.Debug("inbound link ended", "peer", h.from.Node, "reason", err)
	p.lost(in)
}

// occupied says whether another boot of the node is linked and was heard just now.
func (p *peerLink) occupied(boot string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.in != nil && p.in.from.Boot != boot && p.links.now()-time.Duration(p.in.heard.Load()) < duplicateFor
}

// took installs an inbound connection in place of an older one, whose goroutine it waits for, so that frames stay in order.
func (p *peerLink) took(in *inbound) {
	for {
		p.mu.Lock()
		old := p.in
		if old == nil {
			p.order++
			in.order = p.order
			p.in, p.greeted = in, lastHello{in.from.Boot, p.links.now()}
			if !slices.Contains(p.addrs, in.addr) {
				p.rethink()
			}
			p.settle(true)
			down := p.out == nil
			p.mu.Unlock()
			if down {
				p.wake.Raise() // it lives: no need to wait for the next attempt
			}
			p.links.changed()
			return
		}
		p.mu.Unlock()
		old.end()
		<-old.done
	}
}

func (p *peerLink) lost(in *inbound) {
	in.conn.Close()
	p.mu.Lock()
	p.in = nil
	p.settle(true)
	p.mu.Unlock()
	close(in.done)
	p.links.requests.dropPeer(p.node) // answers may be lost
	p.links.changed()
}

// deliver hands a frame to whom it is for, on the caller's goroutine. Requests are served on goroutines of their own.
func (l *Manager) deliver(ctx context.Context, from Peer, f frame) {
	l.count.framesReceived.Add(1)
	l.count.bytesReceived.Add(uint64(frameHeader + len(f.payload)))
	switch f.typ {
	case frameMessage:
		if fn := l.handlers[f.kind]; fn != nil {
			fn(from, f.payload)
			return
		}
		l.count.framesUnhandled.Add(1)
	case frameRequest:
		l.requests.serve(ctx, from, f)
	case frameResponse:
		l.requests.answered(from.Node, f)
	}
}

// Session is a link that is up.
type Session struct {
	Boot string // of the peer
	ID   uint64
}

// Sessions lists the links that are up, the one to this node included.
func (l *Manager) Sessions() map[string]Session {
	up := map[string]Session{l.me.Node: {l.me.Boot, l.local.session.Load()}}
	for node, p := range *l.peers.Load() {
		p.mu.Lock()
		if p.session != 0 {
			up[node] = Session{p.out.boot, p.session}
		}
		p.mu.Unlock()
	}
	return up
}

// Session is the session of the link to a node, 0 when it is down.
func (l *Manager) Session(node string) uint64 {
	if node == l.me.Node {
		return l.local.session.Load()
	}
	if p := l.peer(node); p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.session
	}
	return 0
}

// Send queues a message that consists of prefix and payload, and reports whether it did. It never blocks. session is that of the link,
// or 0 for any. The bytes are copied.
func (l *Manager) Send(node string, session uint64, kind byte, prefix, payload []byte) bool {
	if node == l.me.Node {
		return l.local.send(session, kind, slices.Concat(prefix, payload))
	}
	if len(prefix) > 0 && len(prefix)+len(payload) > l.frameMax { // a chunked message has no prefix
		prefix, payload = nil, slices.Concat(prefix, payload)
	}
	if err := l.checkKind(node, kind); err != nil {
		l.log.Error("frame dropped", "reason", err)
		return false
	}
	return l.send(node, session, frameMessage, kind, prefix, payload)
}

// send queues a frame for another node.
func (l *Manager) send(node string, session uint64, typ frameType, kind byte, prefix, payload []byte) bool {
	p := l.peer(node)
	if p == nil {
		return false
	}
	if len(payload) > l.frameMax && len(payload) > l.limitOf(typ) {
		l.log.Error("a frame is too large to be sent. If it was a full sync, its partition is unavailable until a retry is small enough, every 30 s. Move some of this node's clients to other nodes",
			"peer", node, "kind", kind, "bytes", len(payload), "limit", l.limitOf(typ))
		return false
	}
	return p.send(session, typ, kind, prefix, payload)
}

// largeFrames is how many times Config.FrameMax a request or a response may have. Large messages are sent in chunks.
const largeFrames = 3

// largeRoom is how many times Config.QueueBytes may wait for a peer in frames above Config.FrameMax. They do not count as part of
// Config.QueueBytes: a session begins with the full syncs of all partitions that the peer owns, and if these reset the link, the
// next session would end in the same way. What does not fit is not sent, and the link stays.
const largeRoom = 2

// limitOf is the largest payload that a peer takes.
func (l *Manager) limitOf(typ frameType) int {
	if typ == frameMessage {
		return chunkedRoom * l.queueBytes
	}
	return largeFrames * l.frameMax
}
