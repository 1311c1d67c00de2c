package cluster

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"innkeeper/cluster/memnet"
)

// firewall applies a rule to the connections that other nodes open to the cluster port of n.
func (w *world) firewall(n *testNode, rule memnet.Rule) {
	port := netip.MustParseAddrPort(n.cfg.ClusterAdvertise).Port()
	for _, id := range w.others(n.me.Node) {
		w.net.Firewall(ipOf(id), ipOf(n.me.Node), port, rule)
	}
}

func TestUnreachableLeaderStepsDownBeforeLeasesExpire(t *testing.T) {
	for _, size := range []int{3, 5, 7} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				defer w.end()
				w.cluster(size)
				leader := w.raft.leaderID()
				w.firewall(w.nodes[leader], memnet.DropSent)
				w.await(15*time.Second, "the others serve", func() bool { return w.serving(w.others(leader)...) })
				for _, id := range w.others(leader) {
					if lost := w.nodes[id].count.leasesLost.Load(); lost > 0 {
						t.Errorf("%s has lost its lease %d times", id, lost)
					}
				}
				w.check()
			})
		})
	}
}

// If no node can be reached, each leader suspects itself. Elections become rare, and no member is declared dead, even when the links return.
func TestUnreachableLeadersBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.end()
		w.cluster(3)
		term := func() uint64 { return w.nodes[w.raft.leaderID()].cfg.Log.Term() }
		for _, n := range w.nodes {
			w.firewall(n, memnet.DropSent)
		}
		time.Sleep(5 * time.Minute)
		before := term()
		time.Sleep(time.Minute)
		if elections := term() - before; elections > 3 {
			t.Errorf("%d elections in the sixth minute", elections)
		}
		w.net.HealAll()
		w.await(10*time.Second, "all serve with their old boots", func() bool { return w.serving("n1", "n2", "n3") })
	})
}

func TestUnheardQuorum(t *testing.T) {
	// The first node leads. Each letter is a node: v is a voter that is heard, V one that is not, D a dead voter, N an unheard
	// non-voter, and G an unheard gateway node.
	for nodes, want := range map[string]int{
		"v": 0, "vN": 0, "vV": 0, "vvV": 0, "vVV": 2, "vVD": 0, "vvVV": 0, "vVVV": 3,
		"vvvVV": 0, "vvVVV": 3, "vDVVV": 3, "vDDVV": 0, "vvvvvNNNNNNN": 0, "vvvGGGGGGG": 0,
	} {
		view, unheard := &View{}, map[string]bool{}
		var servers []Server
		for i, kind := range nodes {
			m := Member{Node: fmt.Sprint("n", i), State: Alive}
			if kind == 'D' {
				m.State = Dead
			}
			view.Members, unheard[m.Node] = append(view.Members, m), kind != 'v'
			if kind != 'G' {
				servers = append(servers, Server{ID: m.Node, Voter: kind != 'N'})
			}
		}
		if got := unheardQuorum(view, servers, "n0", func(p Peer) bool { return unheard[p.Node] }); len(got) != want {
			t.Errorf("%s: got %v, want %d nodes", nodes, got, want)
		}
	}
}

// A member with the only copy is spared for a limited time, and only while it shows that it is running.
func TestLastCopyPostponesDeath(t *testing.T) {
	for _, running := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			defer w.end()
			var holder atomic.Value
			holder.Store("")
			w.tweak = func(c *Config) {
				c.Replicas, c.InSync = 1, func(uint32) []string { return []string{holder.Load().(string)} }
			}
			w.cluster(3)
			id := w.others(w.raft.leaderID())[0]
			holder.Store(id)
			time.Sleep(10 * time.Second) // the hellos at the start of a link count as signs of life too
			if running {
				w.firewall(w.nodes[id], memnet.DropSent)
			} else {
				w.net.Isolate(ipOf(id))
			}
			took := w.await(lastCopyFor+20*time.Second, "the others serve", func() bool { return w.serving(w.others(id)...) })
			if running && took < lastCopyFor || !running && took > 10*time.Second {
				t.Errorf("running: %v; declared dead after %v", running, took)
			}
		})
	}
}
