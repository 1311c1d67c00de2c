package cluster

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// relayWorld runs f on a cluster of n nodes that relay. a and b are followers.
func relayWorld(t *testing.T, n int, f func(w *world, a, b *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		w.tweak = func(c *Config) { c.Level, c.Relay = levelRelay, true }
		w.cluster(n)
		followers := w.others(w.raft.leaderID())
		f(w, w.nodes[followers[0]], w.nodes[followers[1]])
		w.check()
	})
}

func (w *world) cutPair(a, b *testNode, cut bool) {
	w.net.set(func() {
		w.net.cuts[[2]string{a.host.ip, b.host.ip}], w.net.cuts[[2]string{b.host.ip, a.host.ip}] = cut, cut
	})
}

func (n *testNode) viaTo(other *testNode) []string {
	if p := n.links.peer(other.me.Node); p != nil {
		return p.via()
	}
	return nil
}

// awaitPath waits until two nodes exchange requests over a path with the given number of relays.
func (w *world) awaitPath(limit time.Duration, a, b *testNode, relays int) {
	w.t.Helper()
	w.await(limit, "the path changes", func() bool {
		if len(a.viaTo(b)) != relays || len(b.viaTo(a)) != relays {
			return false
		}
		ctx, cancel := context.WithTimeout(w.t.Context(), 100*time.Millisecond)
		defer cancel()
		answer, err := a.Request(ctx, b.me.Node, 2, []byte("hello"))
		return err == nil && string(answer) == a.me.Node+" says hello"
	})
}

func TestLinkIsRelayedWhileItIsCut(t *testing.T) {
	relayWorld(t, 3, func(w *world, a, b *testNode) {
		w.cutPair(a, b, true)
		w.awaitPath(3*time.Second, a, b, 1)
		session := a.Session(b.me.Node)
		time.Sleep(time.Minute)
		if a.Session(b.me.Node) != session || !w.serving("n1", "n2", "n3") {
			t.Errorf("the relayed link is not stable:\n%s", w.dump())
		}
		if !slices.ContainsFunc(a.Status().Members, func(m MemberStatus) bool { return m.Via == w.raft.leaderID() }) {
			t.Errorf("the status does not name the relay: %+v", a.Status().Members)
		}
		w.cutPair(a, b, false)
		w.awaitPath(15*time.Second, a, b, 0)
		w.await(time.Second, "the tunnels are closed", func() bool { return w.nodes[w.raft.leaderID()].links.tunnels.Load() == 0 })
	})
}

func TestFailedRelayIsReplaced(t *testing.T) {
	relayWorld(t, 5, func(w *world, a, b *testNode) {
		w.cutPair(a, b, true)
		w.awaitPath(3*time.Second, a, b, 1)
		relay := w.nodes[a.viaTo(b)[0]]
		relay.kill()
		w.await(5*time.Second, "another node relays", func() bool { return len(a.viaTo(b)) == 1 && a.viaTo(b)[0] != relay.me.Node })
		w.awaitPath(5*time.Second, a, b, 1)
		if !w.raft.committed().holds(b.me) {
			t.Error("the failure of the relay was taken for that of the peer")
		}
	})
}

func TestRaftConnectionsFollowThePath(t *testing.T) {
	relayWorld(t, 3, func(w *world, a, b *testNode) {
		w.cutPair(a, b, true)
		w.awaitPath(3*time.Second, a, b, 1)
		dialed, err := a.DialRaft(w.t.Context(), b.me.Node, b.cfg.ClusterAdvertise)
		if err != nil {
			t.Fatal(err)
		}
		defer dialed.Close()
		accepted, err := b.RaftListener().Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer accepted.Close()
		dialed.Write([]byte("entry"))
		w.cutPair(a, b, false)
		if got, _ := io.ReadAll(accepted); string(got) != "entry" || len(a.viaTo(b)) != 0 {
			t.Errorf("read %q, and the connection ended with the path %v", got, a.viaTo(b))
		}
	})
}

func TestTunnelsLeadOnlyToLinkedNodes(t *testing.T) {
	relayWorld(t, 3, func(w *world, a, b *testNode) {
		for _, target := range []string{"", "n9", b.me.Node, a.cfg.ClusterAdvertise} {
			conn, err := a.links.dialVia(w.t.Context(), []string{b.me.Node}, target, serviceProbe)
			if err != nil {
				t.Fatal(err)
			}
			if got, _ := io.ReadAll(conn); len(got) > 0 {
				t.Errorf("a tunnel to %q answers %q", target, got)
			}
			conn.Close()
		}
	})
}

// A node that most others reject must count them as refusing although it relays around them, because they may still report it dead.
func TestRelayedRejectionStillCounts(t *testing.T) {
	relayWorld(t, 3, func(w *world, a, b *testNode) {
		w.net.reject(a.host.ip, b.host.ip)
		w.awaitPath(5*time.Second, a, b, 1)
		time.Sleep(3 * recheckEvery)
		if n := a.links.refusing([]Peer{b.me}); n != 1 || len(a.links.gone(a.cfg.RefusedFor)) != 0 {
			t.Errorf("%d peers count as refusing, and %v as gone", n, a.links.gone(a.cfg.RefusedFor))
		}
	})
}

func TestOlderNodesAreNotProbed(t *testing.T) {
	relayWorld(t, 3, func(w *world, a, _ *testNode) {
		w.tweak = nil
		old := w.start("n4", 0)
		w.await(30*time.Second, "all serve", func() bool { return w.serving("n1", "n2", "n3", "n4") })
		w.cutPair(a, old, true)
		w.await(20*time.Second, "the owner is reported", func() bool { return slices.Equal(a.UnreachableOwners(), []string{"n4"}) })
		if via := a.viaTo(old); len(via) > 0 {
			t.Errorf("an older node is reached through %v", via)
		}
		w.cutPair(a, old, false)
		w.await(10*time.Second, "the report ends", func() bool { return len(a.UnreachableOwners()) == 0 })
	})
}

func TestFlapDamper(t *testing.T) {
	var d flapDamper
	now := time.Unix(1e9, 0)
	probes := func() (n int) {
		d.failed(now)
		d.probed(true, now)
		d.probed(false, now)
		for n = 1; !d.probed(true, now); n++ {
		}
		return n
	}
	var got []int
	for range 7 {
		got = append(got, probes())
	}
	now = now.Add(relapseWithin)
	if got, want := append(got, probes()), []int{10, 20, 40, 80, 160, 320, 320, 10}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// A link is down until both ends have found a path. If each end kept changing a path that works, they would interrupt each other.
func TestWorkingRelayIsKeptWhileThePeerSearches(t *testing.T) {
	relayWorld(t, 5, func(w *world, a, b *testNode) {
		w.cutPair(a, b, true)
		w.awaitPath(3*time.Second, a, b, 1)
		via := a.viaTo(b)
		b.links.peer(a.me.Node).stop() // b no longer dials
		for range 100 {
			time.Sleep(pathTick)
			if now := a.viaTo(b); !slices.Equal(now, via) {
				t.Fatalf("the path changed from %v to %v", via, now)
			}
		}
	})
}

// When a whole zone is cut off from a peer, its nodes offer to relay for each other until their own pongs are overdue.
func TestStaleOfferDoesNotDelayTheSearch(t *testing.T) {
	for range 8 { // either offer may arrive first
		relayWorld(t, 4, func(w *world, a, b *testNode) {
			leader := w.raft.leaderID()
			w.cutPair(a, b, true)
			w.cutPair(w.nodes[w.others(leader)[2]], b, true)
			link, began := a.links.peer(b.me.Node), time.Now()
			link.reset()
			(&pathfinder{c: a.Cluster}).search(link, &pathWatch{})
			if took := time.Since(began); took > 2*directGrace || !slices.Equal(a.viaTo(b), []string{leader}) {
				t.Fatalf("after %v, the path is %v, want [%s]", took, a.viaTo(b), leader)
			}
		})
	}
}

func TestLeadMovesToThePreferredRegionOnlyOverADirectLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		w.tweak = func(c *Config) {
			c.Level, c.Relay = levelRelay, true
			c.Attributes = Attributes{Region: "region-" + c.NodeID, PreferredRegion: "region-n1"}
		}
		preferred, other, _ := w.start("n1", 3), w.start("n2", 3), w.start("n3", 3)
		w.await(time.Minute, "n1 leads", func() bool { return w.raft.leaderID() == "n1" && len(preferred.rec.live()) == 3 })
		if err := preferred.logs.Transfer(t.Context(), "n2"); err != nil {
			t.Fatal(err)
		}
		w.cutPair(preferred, other, true)
		w.awaitPath(3*time.Second, preferred, other, 1)
		time.Sleep(leaderCandidateAge + regionsEvery/2)
		w.cutPair(preferred, other, false) // the fake log cannot transfer across a cut, but the link stays relayed for a while
		for len(other.viaTo(preferred)) > 0 {
			if w.raft.leaderID() != "n2" {
				t.Fatal("the lead moved while the link was relayed")
			}
			time.Sleep(pathTick)
		}
		w.await(time.Minute, "n1 leads again", func() bool { return w.raft.leaderID() == "n1" })
	})
}
