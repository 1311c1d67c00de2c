package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"innkeeper/cluster"
	"innkeeper/cmd/node/config"
)

// place is where a node's others reach it.
type place struct{ cluster, gossip string }

func freePlaces(t *testing.T, n int) []place {
	t.Helper()
	all := make([]place, n)
	for i := range all {
		all[i] = place{freeAddr(t), freeAddr(t)}
	}
	return all
}

// at configures the nodes of a cluster with their places. They are told of those places to join only.
func at(dirs []string, places []place) []config.Config {
	var join []string
	for _, p := range places {
		join = append(join, p.gossip)
	}
	all := make([]config.Config, len(places))
	for i, p := range places {
		all[i] = settings(dirs[i])
		all[i].Node.ClusterListen, all[i].Node.GossipListen = p.cluster, p.gossip
		all[i].Node.Join, all[i].Node.BootstrapExpect = join, len(places)
	}
	return all
}

// stopAll ends nodes at the same time, with SIGTERM or kill -9 as it were.
func stopAll(nodes []*running, kill bool) {
	for _, n := range nodes {
		if kill {
			go n.Kill()
		} else {
			n.cancel()
		}
	}
	for _, n := range nodes {
		<-n.ended
	}
}

// TestAllNodesMove stops all nodes of a cluster and starts them at other addresses. They elect a leader, go on
// with their log and correct its addresses.
func TestAllNodesMove(t *testing.T) {
	for _, test := range []struct {
		name        string
		size, stay  int // nodes, and those of them that do not come back
		kill, short bool
		move        func(old []place) []place
	}{
		{name: "stopped, elsewhere", size: 3, short: true, move: func([]place) []place { return freePlaces(t, 3) }},
		{name: "killed, elsewhere", size: 3, kill: true, move: func([]place) []place { return freePlaces(t, 3) }},
		{name: "killed, addresses exchanged", size: 3, short: true, kill: true, move: func(old []place) []place { return []place{old[1], old[2], old[0]} }},
		{name: "stopped, two addresses exchanged", size: 3, move: func(old []place) []place { return []place{old[1], old[0], old[2]} }},
		{name: "killed, one keeps its address", size: 3, kill: true, move: func(old []place) []place { return append(old[:1:1], freePlaces(t, 2)...) }},
		{name: "killed, three of five elsewhere", size: 5, short: true, stay: 2, kill: true, move: func([]place) []place { return freePlaces(t, 3) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			if testing.Short() && !test.short {
				t.Skip("takes seconds, and resembles the others")
			}
			t.Parallel() // they wait for each other most of the time
			dirs := make([]string, test.size)
			for i := range dirs {
				dirs[i] = t.TempDir()
			}
			places := freePlaces(t, test.size)
			nodes := start(t, at(dirs, places)...)
			nodes[0].occupy("chat:a")
			stopAll(nodes, test.kill)
			began := time.Now()
			nodes = start(t, at(dirs[:test.size-test.stay], test.move(places))...)
			t.Logf("ready after %v", time.Since(began))
			for i, n := range nodes {
				n.until("what happened before", func() bool {
					return slices.ContainsFunc(n.events(), func(e event) bool { return e.Channel == "chat:a" })
				})
				n.until(fmt.Sprintf("the new address of node %d in the log", i), func() bool {
					for _, s := range n.boot.Load().view.Store.Membership().Servers() {
						if s.ID == n.ID() {
							return s.Addr == n.ClusterAddr()
						}
					}
					return false
				})
			}
		})
	}
}

// TestMovedNodeIsToldOfNobody: a node comes back at another address, and all that it knows of the others is in its log.
func TestMovedNodeIsToldOfNobody(t *testing.T) {
	t.Parallel()
	cfgs := founders(t, 3)
	nodes := start(t, cfgs...)
	stopAll(nodes[2:], true)
	cfg := cfgs[2]
	cfg.Node.ClusterListen, cfg.Node.GossipListen, cfg.Node.Join = freeAddr(t), freeAddr(t), nil
	moved := run(t, cfg).ready()
	for _, n := range append(nodes[:2], moved) {
		n.until("gossip with the node at its new address", func() bool {
			return slices.ContainsFunc(n.Status().Members, func(m cluster.MemberStatus) bool {
				return m.Node == moved.ID() && m.Gossip == moved.GossipAddr() && m.Gossips
			})
		})
	}
}
