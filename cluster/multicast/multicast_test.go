package multicast

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const oneWay = 75 * time.Millisecond

// world is a sender and the nodes of one remote region, in fake time.
type world struct {
	t      *testing.T
	ctx    context.Context
	wg     sync.WaitGroup
	sender *testNode
	remote []*testNode
	next   uint64 // the number of the next payload

	mu sync.Mutex // guards the nodes' fields
}

type testNode struct {
	*Node
	w    *world
	peer Peer

	session  uint64        // of its link with the sender
	in, out  chan inFlight // that link, towards and from this node
	frozen   chan struct{} // non-nil while it reads nothing
	isolated bool          // it has no feeds, in either direction
	leaving  bool
	conns    []net.Conn
	sent     []sentPayload
	got      []uint64
}

type sentPayload struct{ number, session uint64 }

type inFlight struct {
	frame   []byte
	session uint64
	due     time.Time
}

func inWorld(t *testing.T, nodes int, f func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := &world{t: t, ctx: ctx}
		defer w.wg.Wait()
		defer cancel()
		w.sender = w.newNode("owner", "home")
		for i := range nodes {
			w.remote = append(w.remote, w.newNode(fmt.Sprint("gw-", i), ""))
		}
		for _, n := range w.remote {
			w.wg.Go(func() { n.Run(ctx) })
			w.wg.Go(func() { w.carry(n, n.in, w.sender, n) })
			w.wg.Go(func() { w.carry(n, n.out, n, w.sender) })
		}
		w.wg.Go(func() { w.sender.Run(ctx) })
		time.Sleep(2 * time.Second)
		f(w)
	})
}

func (w *world) newNode(name, region string) *testNode {
	n := &testNode{w: w, peer: Peer{name, "boot"}, session: 1, in: make(chan inFlight, 1<<13), out: make(chan inFlight, 1<<10)}
	n.Node = New(Config{Self: n.peer, Region: region, Logger: slog.New(slog.DiscardHandler), Deliver: func(_ Peer, payload []byte) {
		w.locked(func() { n.got = append(n.got, binary.BigEndian.Uint64(payload)) })
	}})
	n.Attach(testNetwork{n})
	return n
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// carry is one direction of the link between the sender and n.
func (w *world) carry(n *testNode, queue chan inFlight, from, to *testNode) {
	for {
		select {
		case <-w.ctx.Done():
			return
		case f := <-queue:
			time.Sleep(time.Until(f.due))
			to.awaitThaw()
			var current bool
			if w.locked(func() { current = f.session == n.session }); current {
				to.Handle(from.peer, f.frame)
			}
		}
	}
}

func (n *testNode) awaitThaw() {
	var frozen chan struct{}
	if n.w.locked(func() { frozen = n.frozen }); frozen != nil {
		select {
		case <-frozen:
		case <-n.w.ctx.Done():
		}
	}
}

func (n *testNode) freeze(on bool) {
	n.w.locked(func() {
		if on && n.frozen == nil {
			n.frozen = make(chan struct{})
		} else if !on && n.frozen != nil {
			close(n.frozen)
			n.frozen = nil
		}
	})
}

func (n *testNode) isolate(on bool) {
	n.w.locked(func() {
		n.isolated = on
		for _, c := range n.conns {
			c.Close()
		}
		n.conns = nil
	})
}

type testNetwork struct{ *testNode }

func (n testNetwork) find(name string) *testNode {
	return n.w.remote[slices.IndexFunc(n.w.remote, func(x *testNode) bool { return x.peer.Node == name })]
}

// link returns the remote end of the link to a node.
func (n testNetwork) link(node string) *testNode {
	if n.testNode == n.w.sender {
		return n.find(node)
	}
	return n.testNode
}

func (n testNetwork) Members() (members []Member) {
	n.w.locked(func() {
		for _, x := range n.w.remote {
			members = append(members, Member{x.peer, "remote", x.leaving})
		}
	})
	return members
}

func (n testNetwork) Session(p Peer) (session uint64) {
	n.w.locked(func() { session = n.link(p.Node).session })
	return session
}

func (n testNetwork) Send(node string, session uint64, header, payload []byte) bool {
	link, current := n.link(node), n.Session(Peer{Node: node})
	queue := link.in
	if link == n.testNode {
		queue = link.out
	}
	if session != 0 && session != current {
		return false
	}
	queue <- inFlight{slices.Concat(header, payload), current, time.Now().Add(oneWay)}
	return true
}

func (n testNetwork) Reset(node string) { n.w.locked(func() { n.link(node).session++ }) }

func (n testNetwork) Dial(_ context.Context, p Peer) (conn net.Conn, err error) {
	to := n.find(p.Node)
	n.w.locked(func() {
		if n.isolated || to.isolated {
			err = errors.New("refused")
			return
		}
		near, far := net.Pipe()
		conn, n.conns, to.conns = near, append(n.conns, near), append(to.conns, near)
		n.w.wg.Go(func() { to.Accept(n.w.ctx, freezable{far, to}) })
	})
	return conn, err
}

type freezable struct {
	net.Conn
	reader *testNode
}

func (c freezable) Read(b []byte) (int, error) {
	c.reader.awaitThaw()
	return c.Conn.Read(b)
}

// send sends the next payload to some nodes.
func (w *world) send(size int, to ...*testNode) {
	payload := binary.BigEndian.AppendUint64(make([]byte, 0, size), w.next)[:size]
	var peers []Peer
	w.locked(func() {
		for _, n := range to {
			peers, n.sent = append(peers, n.peer), append(n.sent, sentPayload{w.next, n.session})
		}
	})
	w.next++
	encode, plain := func() []byte { return payload }, func(p Peer) bool { w.t.Errorf("%s has no stream", p.Node); return false }
	if len(to) == 1 {
		w.sender.Send(peers[0], encode, plain)
	} else {
		w.sender.Multicast(peers, encode, plain)
	}
}

// stream sends 20 payloads per second to all nodes, and returns the number of copies per payload.
func (w *world) stream(span time.Duration) float64 {
	before := w.sender.Stats()
	for range span / (50 * time.Millisecond) {
		w.send(8, w.remote...)
		time.Sleep(50 * time.Millisecond)
	}
	after := w.sender.Stats()
	return float64(after.Copies-before.Copies) / float64(after.Messages-before.Messages)
}

// split returns the forwarder and the other nodes.
func (w *world) split() (forwarder *testNode, others []*testNode) {
	s := &w.sender.sender
	s.mu.RLock()
	defer s.mu.RUnlock()
	r := s.regions["remote"]
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range w.remote {
		if r.forwarder != nil && r.forwarder.Peer == n.peer {
			forwarder = n
		} else {
			others = append(others, n)
		}
	}
	return forwarder, others
}

// expectDelivered requires that each node has received a prefix of every session, in order, and the whole of the last one.
func (w *world) expectDelivered(nodes ...*testNode) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range nodes {
		got, broken := n.got, uint64(0)
		for _, s := range n.sent {
			switch arrived := len(got) > 0 && got[0] == s.number; {
			case arrived && s.session == broken:
				w.t.Fatalf("%s received payload %d behind a gap", n.peer.Node, s.number)
			case arrived:
				got = got[1:]
			case s.session == n.session:
				w.t.Fatalf("%s did not receive payload %d in its turn", n.peer.Node, s.number)
			default:
				broken = s.session
			}
		}
		if len(got) > 0 {
			w.t.Fatalf("%s received payload %d twice or out of order", n.peer.Node, got[0])
		}
	}
}

func TestStreamsKeepOrderUnderRandomFaults(t *testing.T) {
	for seed := range uint64(4) {
		inWorld(t, 10, func(w *world) {
			rng := rand.New(rand.NewPCG(seed, 0))
			for range 1500 {
				n := w.remote[rng.IntN(len(w.remote))]
				if forwarder, _ := w.split(); forwarder != nil && rng.IntN(2) == 0 {
					n = forwarder
				}
				switch x := rng.IntN(400); {
				case x == 0:
					n.freeze(true)
				case x == 1:
					n.isolate(true)
				case x == 2:
					n.isolate(false) // breaks its feeds once
				case x == 3:
					testNetwork{w.sender}.Reset(n.peer.Node)
				case x < 7:
					w.heal()
				case x < 100:
					w.send(8, n)
				default:
					w.send(8, slices.DeleteFunc(slices.Clone(w.remote), func(*testNode) bool { return rng.IntN(3) == 0 })...)
				}
				time.Sleep(time.Duration(rng.IntN(60)) * time.Millisecond)
			}
			w.heal()
			time.Sleep(time.Minute)
			w.expectDelivered(w.remote...)
			if s := w.sender.Stats(); s.Direct != 0 || w.stream(time.Second) != 1 {
				t.Errorf("seed %d: forwarding has not recovered: %+v", seed, s)
			}
		})
	}
}

func (w *world) heal() {
	for _, n := range w.remote {
		n.freeze(false)
		w.locked(func() { n.isolated = false })
	}
}

func TestFrozenNodeDoesNotDelayItsNeighbors(t *testing.T) {
	inWorld(t, 5, func(w *world) {
		forwarder, others := w.split()
		others[0].freeze(true)
		for range 10 {
			w.stream(500 * time.Millisecond)
			time.Sleep(oneWay)
			w.expectDelivered(append(others[1:], forwarder)...)
		}
		if now, _ := w.split(); now != forwarder || w.stream(time.Second) != 2 {
			t.Error("want the same forwarder, and one more copy for the frozen node")
		}
		others[0].freeze(false)
		time.Sleep(time.Second)
		w.expectDelivered(w.remote...)
	})
}

// A firewall between all nodes of a region costs copies, but delays nothing.
func TestNodesThatCannotReachEachOther(t *testing.T) {
	inWorld(t, 4, func(w *world) {
		for _, n := range w.remote {
			n.isolate(true)
		}
		w.stream(2 * time.Second)
		for range 30 {
			w.stream(time.Second)
			time.Sleep(oneWay)
			w.expectDelivered(w.remote...)
		}
		if s := w.sender.Stats(); s.Direct < 3 {
			t.Errorf("%d nodes are reported to get their own copies, want at least 3", s.Direct)
		}
	})
}

func TestLeavingForwarderIsReplaced(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		forwarder, _ := w.split()
		w.locked(func() { forwarder.leaving = true })
		w.stream(time.Second)
		if now, _ := w.split(); now == forwarder || w.stream(time.Second) != 1 {
			t.Error("want another forwarder, and one copy")
		}
		time.Sleep(time.Second)
		w.expectDelivered(w.remote...)
	})
}

func TestIdleFeedsAreClosedAndReopened(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		forwarder, _ := w.split()
		time.Sleep(3 * feedIdle)
		feeds := &forwarder.forwarder.feeds
		feeds.mu.Lock()
		open := len(feeds.byPeer)
		feeds.mu.Unlock()
		if copies := w.stream(3 * time.Second); open != 0 || copies != 1 {
			t.Errorf("%d idle feeds and %v copies per payload, want 0 and 1", open, copies)
		}
	})
}

func TestSenderResendsBeforeItKeepsTooMuch(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		forwarder, others := w.split()
		forwarder.freeze(true)
		for range unackedMax/forwardMax + 1 {
			w.send(forwardMax, w.remote...)
		}
		time.Sleep(2 * oneWay) // far below stallLimit
		w.expectDelivered(others...)
	})
}

func TestProgressExtendsTheWaitUpToALimit(t *testing.T) {
	var stalled, slow outStream
	for range 100 {
		stalled.retain(nil, 1)
		slow.retain(nil, 1)
	}
	for age := ticks(1); age <= lagLimit+1; age++ {
		slow.release(uint64(age), 1+age)
		if stalled.overdue(1+age) != (age > stallLimit) || slow.overdue(1+age) != (age > lagLimit) {
			t.Errorf("after %d ticks, overdue is %v without progress and %v with it", age, stalled.overdue(1+age), slow.overdue(1+age))
		}
	}
}

func TestReceiverResetsTheLinkRatherThanDropAFrame(t *testing.T) {
	large := make([]byte, 1<<20)
	for name, lose := range map[string]func(r *receiver, from Peer){
		"too much waits": func(r *receiver, from Peer) {
			for seq := range uint64(earlyMax/len(large) + 1) {
				r.direct(from, direct{seq + 2, large})
			}
		},
		"the stream is unknown": func(r *receiver, from Peer) { r.direct(Peer{from.Node, "other"}, direct{1, large}) },
	} {
		inWorld(t, 1, func(w *world) {
			n := w.remote[0]
			lose(&n.receiver, w.sender.peer)
			if (testNetwork{n}).Session(w.sender.peer) == 1 {
				t.Errorf("%s: the session goes on", name)
			}
			w.send(8, n)
			time.Sleep(time.Second)
			w.expectDelivered(n)
		})
	}
}
