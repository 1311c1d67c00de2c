package cluster

import (
	"context"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/link"
)

// relayWorld runs f on a cluster of n nodes that relay. a and b are followers.
func relayWorld(t *testing.T, n int, f func(w *world, a, b *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		w.tweak = func(c *Config) { c.Relay = true }
		w.cluster(n)
		followers := w.others(w.raft.leaderID())
		f(w, w.nodes[followers[0]], w.nodes[followers[1]])
		w.check()
	})
}

func (n *testNode) viaTo(other *testNode) []string {
	return n.links.Status(other.me.Node).Via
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
		w.await(time.Second, "the tunnels are closed", func() bool { return w.nodes[w.raft.leaderID()].Stats().Tunnels == 0 })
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

// A node that most others reject must count them as refusing although it relays around them, because they may still report it dead.
func TestRelayedRejectionStillCounts(t *testing.T) {
	relayWorld(t, 3, func(w *world, a, b *testNode) {
		w.reject(a, b)
		w.awaitPath(5*time.Second, a, b, 1)
		time.Sleep(3 * time.Second)
		if n := a.links.Refusing(convertPeers[link.Peer]([]Peer{b.me})); n != 1 || len(convertPeers[Peer](a.links.Gone(a.cfg.RefusedFor))) != 0 {
			t.Errorf("%d peers count as refusing, and %v as gone", n, convertPeers[Peer](a.links.Gone(a.cfg.RefusedFor)))
		}
	})
}

func TestLeadMovesToThePreferredRegionOnlyOverADirectLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		w.tweak = func(c *Config) {
			c.Relay = true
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
			time.Sleep(250 * time.Millisecond)
		}
		w.await(time.Minute, "n1 leads again", func() bool { return w.raft.leaderID() == "n1" })
	})
}
