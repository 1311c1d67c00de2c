package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/link"
)

// TestTwins: of two processes on copies of one data directory the one goes on that was there first, whoever asks.
func TestTwins(t *testing.T) {
	for _, tc := range []struct {
		name   string
		member bool   // this one is
		boot   string // that asks; this one is b1
		yields bool
	}{
		{"no members, the other is later", false, "b2", false},
		{"no members, the other was earlier", false, "b0", true},
		{"a member, the other is later", true, "b2", false},
		{"a member, the other has another clock", true, "b0", false},
		{"it is this boot itself, at another address", false, "b1", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				defer w.end()
				var yielded *TwinError
				w.tweak = func(c *Config) { c.OnTwin = func(err *TwinError) { yielded = err } }
				var n *testNode
				if tc.member {
					w.cluster(1)
					n = w.nodes["n1"]
				} else {
					n = w.start("n1", 0)
				}
				other := twinOf(w, n, tc.boot, nil)
				twin, gaveWay := other.AskTwin(t.Context(), "10.0.0.1:7901")
				if (twin == nil) != (tc.boot == n.me.Boot) || twin != nil && twin.Boot != n.me.Boot || gaveWay != tc.yields {
					t.Errorf("the answer is %+v, yielded: %v", twin, gaveWay)
				}
				if (yielded != nil) != tc.yields {
					t.Errorf("yielded %v, want it to yield: %v", yielded, tc.yields)
				}
			})
		})
	}
}

// TestFormerBootIsNoTwin: what is left of a boot that is over keeps nobody from serving, at whatever address it was.
func TestFormerBootIsNoTwin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		w.cluster(3)
		w.nodes["n3"].kill()
		w.startAs("n3", "n8", 3)
		w.await(10*time.Second, "it serves at another address", func() bool { return w.serving("n1", "n2", "n3") })
	})
}

// TestNobodyAnswers: a node that reaches none of those it should join can say which.
func TestNobodyAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		n := w.start("n3", 0)
		w.await(10*time.Second, "word of it", func() bool { return len(n.Unanswered()) == 2 })
		w.start("n1", 1)
		w.await(30*time.Second, "it joins", func() bool { return w.serving("n1", "n3") })
		w.await(5*time.Second, "gossip has seen the other node", func() bool { return len(n.Unanswered()) == 0 })
	})
}

// TestTwinThatYieldsIsReported: a member tells people of a copy also when the copy ends on the member's own question.
func TestTwinThatYieldsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		w.cluster(1)
		n := w.nodes["n1"]
		l, err := w.net.Host("10.0.0.9").Listen("10.0.0.9:7901")
		if err != nil {
			t.Fatal(err)
		}
		other := twinOf(w, n, "b9", func(link.Twin) bool { return true })
		other.Listen(l, time.Second)
		defer other.Wait()
		defer other.Close()
		n.twins.probeAddr("10.0.0.9:7901")
		n.twins.mu.Lock()
		defer n.twins.mu.Unlock()
		if n.twins.logged != "b9" || n.twins.yielded {
			t.Errorf("told of %q, yielded: %v", n.twins.logged, n.twins.yielded)
		}
	})
}

// twinOf returns the links of another process with the ID of n, at 10.0.0.9.
func twinOf(w *world, n *testNode, boot string, onTwin func(link.Twin) bool) *link.Manager {
	return link.New(link.Config{
		Self: link.Peer{Node: n.me.Node, Boot: boot}, Addr: "10.0.0.9:7901", ClusterID: n.self.clusterID,
		Net: w.net.Host("10.0.0.8"), Logger: n.log, Timeout: time.Second, OnTwin: onTwin,
	})
}
