package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/memnet"
	"innkeeper/cluster/secure"
)

// pair is links without the rest of a cluster.
type pair struct {
	t     *testing.T
	net   *memnet.Network
	began time.Time
	ends  map[string]*end
}

type end struct {
	*Manager
	host *memnet.Host
	news wakeup.Signal
}

func newPair(t *testing.T) *pair {
	network := memnet.New(1)
	network.SetBreakAfter(24 * time.Hour) // the links must detect a cut themselves
	return &pair{t: t, net: network, began: time.Now(), ends: map[string]*end{}}
}

// ipOf returns the address of node n1, n2 and so on.
func ipOf(id string) string { return "10.0.0." + id[1:] }

// newEnd returns a Manager with the default settings of a node.
func newEnd(self Peer, clusterID string, network Net, ln net.Listener, began time.Time, tweak func(*Config)) *end {
	e := &end{news: wakeup.New()}
	cfg := Config{
		Self: self, Addr: ln.Addr().String(), ClusterID: func() string { return clusterID }, Net: network, Changed: e.news.Raise,
		Logger: slog.New(slog.DiscardHandler), Boottime: func() time.Duration { return time.Since(began) }, CanRelay: func(string) bool { return true },
		IsCore: func(string) bool { return true }, IsControl: func(kind byte) bool { return kind >= KindReserved },
		PingEvery: time.Second, Timeout: 5 * time.Second, QueueBytes: 64 << 20, FrameMax: 16 << 20,
	}
	if tweak != nil {
		tweak(&cfg)
	}
	e.Manager = New(cfg)
	e.Listen(ln, 5*time.Second)
	return e
}

func (p *pair) open(id, boot, clusterID string, tweak func(*Config)) *end {
	host := p.net.Revive(ipOf(id))
	ln, _ := host.Listen(host.IP() + ":7901")
	e := newEnd(Peer{id, boot}, clusterID, host, ln, p.began, tweak)
	e.host, p.ends[id] = host, e
	e.Start()
	return e
}

func (e *end) close() {
	e.Close()
	e.Wait()
}

func (p *pair) close() {
	for _, e := range p.ends {
		e.close()
	}
}

// meet lets two ends know of each other and waits until they are linked. It returns their sessions.
func (p *pair) meet(a, b string) (uint64, uint64) {
	p.t.Helper()
	p.ends[a].ensure(b, ipOf(b)+":7901")
	p.ends[b].ensure(a, ipOf(a)+":7901")
	return p.ends[a].awaitSession(p.t, b, 0), p.ends[b].awaitSession(p.t, a, 0)
}

// awaitSession waits for a session other than old.
func (e *end) awaitSession(t *testing.T, node string, old uint64) uint64 {
	t.Helper()
	deadline := time.After(30 * time.Second)
	for {
		if s := e.Session(node); s != 0 && s != old {
			return s
		}
		select {
		case <-e.news:
		case <-deadline:
			t.Fatalf("%s has no new session with %s", e.me.Node, node)
		}
	}
}

func TestLinkKeepsOrderAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		const senders, each = 4, 5000
		var next [senders]int
		got, all := 0, make(chan struct{})
		b.handlers[7] = func(from Peer, m []byte) {
			var who, n int
			fmt.Sscanf(string(m), "%d %d", &who, &n)
			if from != a.me || n != next[who] {
				t.Errorf("from %v: sender %d's message %d, want %d", from, who, n, next[who])
			}
			next[who]++
			if got++; got == senders*each {
				close(all)
			}
		}
		session, _ := p.meet("n1", "n2")
		for who := range senders {
			go func() {
				for n := range each {
					if !a.send("n2", session, frameMessage, 7, nil, fmt.Appendf(nil, "%d %d", who, n)) {
						t.Error("not sent")
					}
				}
			}()
		}
		<-all
		if w, f := a.count.writes.Load(), a.count.framesSent.Load(); w*2 > f {
			t.Errorf("%d writes for %d frames: they do not share", w, f)
		}
		if b.count.framesReceived.Load() != senders*each {
			t.Errorf("%d frames received", b.count.framesReceived.Load())
		}
	})
}

// A peer that does not read fills its queue; the link then begins anew, and both ends know.
func TestOverflowResetsTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", func(c *Config) { c.QueueBytes = 1 << 20; c.Timeout = time.Minute })
		b := p.open("n2", "b1", "c", func(c *Config) { c.Timeout = time.Minute })
		hold, first := make(chan struct{}), true
		var last atomic.Value
		b.handlers[7] = func(_ Peer, m []byte) {
			if first {
				first = false
				<-hold
			}
			last.Store(string(m))
		}
		sa, sb := p.meet("n1", "n2")
		sent := 0
		for a.send("n2", sa, frameMessage, 7, nil, make([]byte, 1000)) {
			if sent++; sent > 10000 {
				t.Fatal("no end to the queue")
			}
		}
		if sent < 1000 {
			t.Errorf("full after %d messages of 1,000 bytes, at a limit of 1 MB", sent)
		}
		if a.count.queueOverflows.Load() != 1 {
			t.Errorf("%d overflows counted", a.count.queueOverflows.Load())
		}
		close(hold)
		sa2, sb2 := a.awaitSession(t, "n2", sa), b.awaitSession(t, "n1", sb)
		if a.send("n2", sa, frameMessage, 7, nil, []byte("late")) {
			t.Error("sent on a session that is over")
		}
		if !a.send("n2", sa2, frameMessage, 7, nil, []byte("new")) || !b.send("n1", sb2, frameMessage, 7, nil, nil) {
			t.Error("the new session does not carry")
		}
		synctest.Wait()
		if last.Load() != "new" {
			t.Errorf("last heard %q", last.Load())
		}
	})
}

// TestLargeFramesHaveRoomOfTheirOwn: the full syncs of several partitions to one node, which begin a session, must not end it. They
// would do the same in the next one.
func TestLargeFramesHaveRoomOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		const most = 1 << 18
		tweak := func(c *Config) {
			c.FrameMax, c.QueueBytes, c.Timeout = most, 4*most, time.Minute
		}
		a, b := p.open("n1", "b1", "c", tweak), p.open("n2", "b1", "c", tweak)
		hold, got := make(chan struct{}), 0
		b.handlers[7] = func(_ Peer, m []byte) {
			<-hold
			got += len(m)
		}
		session, _ := p.meet("n1", "n2")
		const half = (chunkedRoom*4 - 2) * most / 2 // two of these leave no room for 3 * most
		want := 0
		for i, f := range []struct {
			size int
			ok   bool
		}{{1, true}, {half, true}, {half, true}, {most, true}, {most, true}, {most, true}, {3 * most, false}, {1, true}} {
			if sent := a.send("n2", session, frameMessage, 7, nil, make([]byte, f.size)); sent != f.ok {
				t.Errorf("frame %d of %d bytes: sent %v", i, f.size, sent)
			}
			if f.ok {
				want += f.size
			}
		}
		close(hold)
		synctest.Wait()
		if got != want || a.Session("n2") != session {
			t.Errorf("got %d bytes, want %d; session %d, was %d", got, want, a.Session("n2"), session)
		}
		for range 2 { // there is room again
			if !a.send("n2", session, frameMessage, 7, nil, make([]byte, 3*most)) {
				t.Error("not sent, though nothing waits")
			}
		}
	})
}

// TestLongWriteIsNoSilence: a peer that takes what is sent, and no ping for longer than the timeout since none was sent, is not silent.
func TestLongWriteIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		all, got := make(chan struct{}), 0
		const frames = 20
		b.handlers[7] = func(Peer, []byte) {
			time.Sleep(time.Second)
			if got++; got == frames {
				close(all)
			}
		}
		session, _ := p.meet("n1", "n2")
		for range frames {
			a.send("n2", session, frameMessage, 7, nil, make([]byte, writeMax))
		}
		select {
		case <-all:
		case <-time.After(time.Minute):
			t.Errorf("%d of %d frames arrived", got, frames)
		}
		if a.Session("n2") != session {
			t.Error("the link was reset")
		}
	})
}

func TestResetBeginsASessionAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		sa, sb := p.meet("n1", "n2")
		for range 5 {
			a.peer("n2").reset()
			sa, sb = a.awaitSession(t, "n2", sa), b.awaitSession(t, "n1", sb)
		}
		// It settles: nobody answers a reset with a reset. (One reset may take two sessions, one per connection.)
		time.Sleep(3 * time.Second)
		sa, sb = a.Session("n2"), b.Session("n1")
		time.Sleep(10 * time.Second)
		if a.Session("n2") != sa || b.Session("n1") != sb {
			t.Errorf("sessions went on changing: %d → %d, %d → %d", sa, a.Session("n2"), sb, b.Session("n1"))
		}
	})
}

func TestSelfLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", func(c *Config) { c.QueueBytes = 10 * (100 + selfMessageCost) })
		hold := make(chan struct{})
		var got []byte
		a.handlers[7] = func(from Peer, m []byte) {
			if from != a.me {
				t.Errorf("from %v", from)
			}
			<-hold
			got = append(got, m[0])
		}
		s := a.Session("n1")
		if s == 0 {
			t.Fatal("no session with itself")
		}
		one := func(b byte) []byte { m := make([]byte, 100); m[0] = b; return m }
		a.local.send(s, 7, one('a'))
		synctest.Wait() // now it is being delivered
		for i := range 10 {
			if !a.local.send(s, 7, one(byte('0'+i))) {
				t.Fatalf("message %d not taken", i)
			}
		}
		if a.local.send(s, 7, one('x')) {
			t.Fatal("too much taken")
		}
		s2 := a.Session("n1")
		if s2 == s || a.local.send(s, 7, one('y')) || !a.local.send(s2, 7, one('b')) {
			t.Errorf("sessions %d, %d", s, s2)
		}
		close(hold)
		synctest.Wait()
		if string(got) != "ab" {
			t.Errorf("delivered %q: what waited when it overflowed is dropped", got)
		}
		a.local.reset()
		if s3 := a.Session("n1"); s3 == s2 {
			t.Error("a reset keeps the session")
		}
	})
}

func TestLinksAreRefused(t *testing.T) {
	cases := []struct {
		name        string
		id, cluster string // of the stranger
		dials       string // whom it thinks it dials
		mine        string
		want        refusal
	}{
		{name: "another cluster", id: "n2", cluster: "other", dials: "n1", mine: "c", want: refusedCluster},
		{name: "another node", id: "n2", cluster: "c", dials: "n3", mine: "c", want: refusedNode},
		{name: "own id", id: "n1", cluster: "c", dials: "n1", mine: "c", want: refusedDuplicate},
	}
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t)
				defer p.close()
				p.open("n1", "b1", tc.mine, nil)
				conn, _, err := dialService(t.Context(), p.net.Host("10.0.0.9"), []string{"10.0.0.1:7901"}, serviceLink)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				me := hello{version: Version, clusterID: tc.cluster, from: Peer{tc.id, "b9"}, want: tc.dials}
				if err := writeHello(conn, welcome, me); err != nil {
					t.Fatal(err)
				}
				got, h, err := readHello(conn)
				if err != nil || got != tc.want || h.from != (Peer{"n1", "b1"}) {
					t.Errorf("answer %v of %v, %v, want %v", got, h.from, err, tc.want)
				}
				if _, err := conn.Read(make([]byte, 1)); err == nil {
					t.Error("the connection stays open")
				}
			})
		})
	}
}

// The dialer as well looks at whom it got.
func TestDialerRefusesAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", nil)
		p.open("n2", "b1", "other", nil)
		link := &peerLink{links: a.Manager, node: "n2", wake: make(chan struct{}, 1), addrs: []string{"10.0.0.2:7901"}}
		_, err := link.dial(t.Context())
		var refused *RefusedError
		if !errors.As(err, &refused) || refused.Reason != refusedCluster.String() {
			t.Errorf("got %v", err)
		}
		link.node = "n3"
		if _, err := link.dial(t.Context()); !errors.As(err, &refused) {
			t.Errorf("got %v", err)
		}
	})
}

// Where a peer was before, a node may reach itself. That is no copy of it.
func TestNodeReachesItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		var said strings.Builder
		a := p.open("n1", "b1", "c", func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&said, nil)) })
		link := &peerLink{links: a.Manager, node: "n2", wake: make(chan struct{}, 1), addrs: []string{"10.0.0.1:7901"}}
		_, err := link.dial(t.Context())
		var refused *RefusedError
		if !errors.As(err, &refused) || refused.Reason != refusedNode.String() {
			t.Errorf("got %v", err)
		}
		synctest.Wait()
		if said.Len() > 0 {
			t.Errorf("the log says %s", said.String())
		}
	})
}

// A peer that dials first is unknown to gossip for a moment: its link stays until its connection is installed.
func TestLinkIsKeptForADialer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", nil)
		link := a.admit("n2", "10.0.0.2:7901")
		a.Reconcile(nil)
		if a.peer("n2") != link {
			t.Error("it is gone before its connection is there")
		}
		a.admitted(link)
		a.Reconcile(nil)
		if a.peer("n2") != nil {
			t.Error("it stays for nobody")
		}
	})
}

// A second process under a node's id stays out while the first lives, and gets in once it is gone.
func TestSecondBootWaitsForTheFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		p.meet("n1", "n2")
		hi := func() refusal {
			conn, _, err := dialService(t.Context(), b.host, []string{"10.0.0.1:7901"}, serviceLink)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			writeHello(conn, welcome, hello{version: Version, clusterID: "c", from: Peer{"n2", "b2"}, want: "n1"})
			r, _, err := readHello(conn)
			if err != nil {
				t.Fatal(err)
			}
			return r
		}
		time.Sleep(3 * time.Second)
		if r := hi(); r != refusedDuplicate {
			t.Errorf("the second boot: %v", r)
		}
		if a.Session("n2") == 0 {
			t.Error("the first boot's link suffered")
		}
		p.net.Kill(b.host.IP())
		b.close()
		delete(p.ends, "n2")
		s := a.Session("n2")
		b2 := p.open("n2", "b2", "c", nil)
		b2.ensure("n1", "10.0.0.1:7901")
		a.awaitSession(t, "n2", s)
		if up := a.Sessions()["n2"]; up.Boot != "b2" {
			t.Errorf("linked with %+v", up)
		}
	})
}

// A path that swallows everything is noticed by the missing pongs, at both ends.
func TestSilentPeerLosesItsLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		sa, sb := p.meet("n1", "n2")
		p.net.Isolate("10.0.0.1")
		time.Sleep(4 * time.Second)
		if a.Session("n2") != sa || b.Session("n1") != sb {
			t.Error("a pause of 4 s breaks the link")
		}
		time.Sleep(4 * time.Second)
		if a.Session("n2") != 0 || b.Session("n1") != 0 {
			t.Error("nobody noticed in 8 s")
		}
		if len(a.Gone(0)) > 0 {
			t.Error("silence is no proof of death")
		}
		p.net.Rejoin("10.0.0.1")
		a.awaitSession(t, "n2", sa)
		b.awaitSession(t, "n1", sb)
	})
}

func TestGoneNeedsRefusalBothWaysAndTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		p.meet("n1", "n2")
		p.net.Kill(b.host.IP())
		began := time.Now()
		for len(a.Gone(300*time.Millisecond)) == 0 {
			<-a.news
		}
		if took := time.Since(began); took < 300*time.Millisecond || took > 400*time.Millisecond {
			t.Errorf("gone after %v", took)
		}
		if got := a.Gone(300 * time.Millisecond); got[0] != (Peer{"n2", "b1"}) {
			t.Errorf("gone: %v", got)
		}
	})
}

// A peer that refuses but whose own connection to here stands is alive.
func TestWhoStillTalksIsNotGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		sa, _ := p.meet("n1", "n2")
		b.mux.ln.Close()
		a.peer("n2").mu.Lock()
		a.peer("n2").out.fail(errLinkReset)
		a.peer("n2").mu.Unlock()
		time.Sleep(2 * time.Second)
		if n := a.Refusing([]Peer{{"n2", "b1"}}); n != 1 || a.Session("n2") != 0 {
			t.Errorf("%d refuse, sessions %d → %d", n, sa, a.Session("n2"))
		}
		if got := a.Gone(300 * time.Millisecond); len(got) > 0 {
			t.Errorf("gone: %v", got)
		}
	})
}

// slowToHear is a network on which answers to those who connect can be held back.
type slowToHear struct {
	Net
	hold atomic.Pointer[chan struct{}]
}

type slowConn struct {
	net.Conn
	hold <-chan struct{}
}

func (n *slowToHear) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := n.Net.Dial(ctx, addr)
	if hold := n.hold.Load(); hold != nil && err == nil {
		return slowConn{conn, *hold}, nil
	}
	return conn, err
}

func (c slowConn) Read(b []byte) (int, error) {
	<-c.hold
	return c.Conn.Read(b)
}

// One of the two connections breaks. The end that accepts the next one has a session before the end that dials it, and what it
// says then can be answered.
func TestNoAnswerIsLostToANewSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		slow := &slowToHear{}
		a := p.open("n1", "b1", "c", func(c *Config) { slow.Net = c.Net; c.Net = slow })
		b := p.open("n2", "b1", "c", nil)
		a.handlers[7] = func(_ Peer, m []byte) { a.send("n2", 0, frameMessage, 8, nil, m) }
		var answered atomic.Bool
		b.handlers[8] = func(Peer, []byte) { answered.Store(true) }
		p.meet("n1", "n2")
		synctest.Wait()

		hold := make(chan struct{})
		slow.hold.Store(&hold)
		a.peer("n2").mu.Lock()
		a.peer("n2").out.fail(errLinkOverflow)
		a.peer("n2").mu.Unlock()
		time.Sleep(time.Second)
		session := b.Session("n1")
		if session == 0 || a.Session("n2") != 0 {
			t.Fatal("not what this is about: one end has a session, the other has none")
		}
		b.send("n1", session, frameMessage, 7, nil, nil)
		synctest.Wait()
		slow.hold.Store(nil)
		close(hold)
		time.Sleep(time.Second)
		if b.Session("n1") != session || !answered.Load() {
			t.Errorf("session %d → %d, answered: %v", session, b.Session("n1"), answered.Load())
		}
	})
}

// A connection that waits for the way back does not keep the next boot of its node out.
func TestNextBootNeedNotWaitForThePair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", nil)
		conn, _, err := dialService(t.Context(), p.net.Host("10.0.0.2"), []string{"10.0.0.1:7901"}, serviceLink)
		if err != nil {
			t.Fatal(err)
		}
		writeHello(conn, welcome, hello{version: Version, clusterID: "c", from: Peer{"n2", "b1"}, addr: "10.0.0.2:7901", want: "n1"})
		if r, _, err := readHello(conn); r != welcome || err != nil {
			t.Fatal(r, err)
		}
		conn.Close()
		p.open("n2", "b2", "c", nil)
		began := time.Now()
		p.meet("n1", "n2")
		if took := time.Since(began); took > duplicateFor+backoffMax {
			t.Errorf("linked after %v", took)
		}
		if up := a.Sessions()["n2"]; up.Boot != "b2" {
			t.Errorf("linked with %+v", up)
		}
	})
}

func TestRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		started, given := make(chan struct{}, 1000), make(chan error, 1000)
		for _, e := range []*end{a, b} {
			e.servers[1] = func(_ context.Context, from Peer, m []byte) ([]byte, error) {
				return append([]byte(from.Node+":"), m...), nil
			}
			e.servers[KindReserved] = e.servers[1]
			e.servers[2] = func(context.Context, Peer, []byte) ([]byte, error) { return nil, errors.New("no luck") }
			e.servers[3] = func(ctx context.Context, _ Peer, _ []byte) ([]byte, error) {
				started <- struct{}{}
				<-ctx.Done()
				given <- ctx.Err()
				return nil, ctx.Err()
			}
		}
		if _, err := a.Request(t.Context(), "n2", 1, nil); !errors.Is(err, ErrDown) {
			t.Errorf("without a link: %v", err)
		}
		p.meet("n1", "n2")
		for _, to := range []string{"n1", "n2"} {
			got, err := a.Request(t.Context(), to, 1, []byte("x"))
			if err != nil || string(got) != "n1:x" {
				t.Errorf("%s answers %q, %v", to, got, err)
			}
			var remote *RemoteError
			if _, err = a.Request(t.Context(), to, 9, nil); !errors.As(err, &remote) {
				t.Errorf("nobody serves: %v", err)
			}
		}
		if _, err := a.Request(t.Context(), "n2", 2, nil); err == nil || err.Error() != "no luck" {
			t.Errorf("the handler's error: %v", err)
		}

		// The handler learns when the asker's time is over.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		_, err := a.Request(ctx, "n2", 3, nil)
		if late := new(RemoteError); !errors.Is(err, context.DeadlineExceeded) && !errors.As(err, &late) { // both may be first
			t.Errorf("got %v", err)
		}
		cancel()
		if len(started) != 1 {
			t.Fatalf("the handler did not start: %v", err)
		}
		<-started
		if err := <-given; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the handler saw %v", err)
		}
		synctest.Wait() // that request counts as being served until its response is sent

		// Only so many are served at once; a lost link fails the rest.
		var wg sync.WaitGroup
		errs := make(chan error, servingMax+1)
		for range servingMax {
			wg.Go(func() {
				_, err := a.Request(t.Context(), "n2", 3, nil)
				errs <- err
			})
		}
		for range servingMax {
			select {
			case <-started:
			case err := <-errs:
				t.Fatalf("a request within the limit ended: %v", err)
			}
		}
		if _, err := a.Request(t.Context(), "n2", 1, nil); !errors.Is(err, ErrBusy) {
			t.Errorf("one too many: %v", err)
		}
		if got, err := a.Request(t.Context(), "n2", KindReserved, []byte("x")); err != nil || string(got) != "n1:x" {
			t.Errorf("the cluster's own request: %q, %v", got, err)
		}
		a.peer("n2").reset()
		wg.Wait()
		for range servingMax {
			if err := <-errs; !errors.Is(err, ErrDown) {
				t.Errorf("over a broken link: %v", err)
			}
			if err := <-given; !errors.Is(err, context.Canceled) {
				t.Errorf("over a broken link the handler saw %v", err)
			}
		}
		a.requests.mu.Lock()
		if n := len(a.requests.open); n != 0 {
			t.Errorf("%d requests stay open", n)
		}
		a.requests.mu.Unlock()
	})
}

// The handler learns that the asker has given up also when only the way back broke, which no request came over.
func TestRequestsEndWithTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a, b := p.open("n1", "b1", "c", nil), p.open("n2", "b1", "c", nil)
		started, given := make(chan struct{}), make(chan error, 1)
		b.servers[1] = func(ctx context.Context, _ Peer, _ []byte) ([]byte, error) {
			close(started)
			<-ctx.Done()
			given <- ctx.Err()
			return []byte("late"), nil
		}
		_, session := p.meet("n1", "n2")
		asked := make(chan error, 1)
		go func() {
			_, err := a.Request(t.Context(), "n2", 1, nil)
			asked <- err
		}()
		<-started
		way := b.peer("n1")
		way.mu.Lock()
		way.out.fail(errLinkReset)
		way.mu.Unlock()
		if err := <-asked; !errors.Is(err, ErrDown) {
			t.Errorf("the asker saw %v", err)
		}
		if err := <-given; !errors.Is(err, context.Canceled) {
			t.Errorf("the handler saw %v", err)
		}
		b.awaitSession(t, "n1", session)
	})
}

func TestMuxTellsServicesApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", nil)
		host := p.net.Host("10.0.0.9")
		conn, _, err := dialService(t.Context(), host, []string{"10.0.0.1:7901"}, serviceRaft, 0)
		if err != nil {
			t.Fatal(err)
		}
		conn.Write([]byte("vote"))
		got, err := a.mux.raft.Accept()
		if err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, 4)
		if _, err := got.Read(buf); err != nil || string(buf) != "vote" {
			t.Errorf("Raft reads %q, %v", buf, err)
		}
		got.Close()
		conn.Close()

		for _, first := range []string{"X", ""} {
			conn, err := host.Dial(t.Context(), "10.0.0.1:7901")
			if err != nil {
				t.Fatal(err)
			}
			conn.Write([]byte(first))
			if _, err := conn.Read(buf); err == nil {
				t.Errorf("a connection that begins with %q is served", first)
			}
			conn.Close()
		}
		if n := a.count.badFirstBytes.Load(); n != 2 {
			t.Errorf("%d bad first bytes counted", n)
		}
		a.mux.raft.Close()
		if _, err := a.mux.raft.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after close: %v", err)
		}
	})
}

// BenchmarkLink measures the way of a 128-byte message from Send to its handler over loopback, in plain text and with a cluster
// secret. The CPU is that of both ends.
func BenchmarkLink(b *testing.B) {
	for _, c := range []struct {
		name    string
		secrets []string
	}{{"plain", nil}, {"tls", []string{secure.NewSecret()}}} {
		b.Run(c.name, func(b *testing.B) {
			keys, err := secure.New(slog.New(slog.DiscardHandler), c.secrets)
			if err != nil {
				b.Fatal(err)
			}
			benchmarkLink(b, keys)
		})
	}
}

func benchmarkLink(b *testing.B, keys *secure.Keys) {
	ends := overLoopback(b, realNet{}, keys, nil)
	var got atomic.Int64
	room := make(chan struct{}, 1)
	ends[1].handlers[7] = func(Peer, []byte) {
		if got.Add(1)&1023 == 0 {
			select {
			case room <- struct{}{}:
			default:
			}
		}
	}
	link(b, ends)
	session, payload := ends[0].Session("n1"), make([]byte, 128)
	sent := int64(0)
	b.ReportAllocs()
	began := cpuTime(b)
	for b.Loop() {
		for sent-got.Load() > 4<<10 {
			<-room
		}
		if !ends[0].send("n1", session, frameMessage, 7, nil, payload) {
			b.Fatal("not sent")
		}
		sent++
	}
	for got.Load() < sent {
		time.Sleep(time.Millisecond)
	}
	b.ReportMetric(float64(cpuTime(b)-began)/float64(sent), "cpu-ns/op")
	b.ReportMetric(float64(ends[0].count.framesSent.Load())/float64(ends[0].count.writes.Load()), "messages/write")
}

// cpuTime is what this process has used, in the kernel as well.
func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func BenchmarkSelfLink(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	l := newEnd(Peer{"n", "b"}, "", realNet{}, ln, time.Now(), nil)
	var got atomic.Int64
	l.handlers[7] = func(Peer, []byte) { got.Add(1) }
	l.Start()
	defer l.close()
	payload, sent := make([]byte, 128), int64(0)
	b.ReportAllocs()
	for b.Loop() {
		for sent-got.Load() > 32<<10 {
			time.Sleep(10 * time.Microsecond)
		}
		if !l.local.send(0, 7, payload) {
			b.Fatal("not sent")
		}
		sent++
	}
}

// realNet is the operating system's network.
type realNet struct{}

func (realNet) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}

// Senders reuse their buffers, so the link to the node itself must copy a message like any other link.
func TestSendToSelfCopiesTheMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		defer p.close()
		a := p.open("n1", "b1", "c", nil)
		overwritten, got := make(chan struct{}), make(chan string, 1)
		a.handlers[7] = func(_ Peer, m []byte) {
			<-overwritten
			got <- string(m)
		}
		buffer := []byte("first")
		if !a.Send("n1", 0, 7, nil, buffer) {
			t.Fatal("the message was not accepted")
		}
		copy(buffer, "other")
		close(overwritten)
		if m := <-got; m != "first" {
			t.Errorf("received %q", m)
		}
	})
}
