package cluster

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"innkeeper/actor/std/wakeup"
	"innkeeper/cluster/link"
)

// env is what all components of one boot share. It does not change after New.
type env struct {
	cfg   Config
	me    Peer
	log   *slog.Logger
	links *link.Manager
	count counters

	// wake has the signal of each component's loop.
	wake struct{ reconciler, coordinator, renewer, notifier wakeup.Signal }

	ctx   context.Context // ends with Stop
	tasks sync.WaitGroup  // Stop waits for them

	founder atomic.Bool // see Cluster.Founder
}

func newEnv(ctx context.Context, cfg Config) *env {
	e := &env{cfg: cfg, me: Peer{cfg.NodeID, cfg.BootID}, log: cfg.Logger, ctx: ctx}
	e.wake.reconciler, e.wake.coordinator, e.wake.renewer, e.wake.notifier = wakeup.New(), wakeup.New(), wakeup.New(), wakeup.New()
	return e
}

// alone reports whether this node is the only Raft server and the only member that the cluster has on record.
func alone(e *env) bool {
	members := e.cfg.Log.View().Members
	if len(members) > 1 || len(members) == 1 && members[0].Node != e.me.Node {
		return false
	}
	servers := e.cfg.Log.Servers()
	return len(servers) == 1 && servers[0].ID == e.me.Node
}

// stateChanged wakes the loops that act on the links and on the view.
func (e *env) stateChanged() {
	e.wake.notifier.Raise()
	e.wake.renewer.Raise()
	e.wake.coordinator.Raise()
}

// server is this node as a Raft server.
func (e *env) server() Server { return Server{ID: e.me.Node, Addr: e.cfg.ClusterAdvertise} }

// gonePeers lists the peers whose addresses have refused connections for long enough to count as evidence of their death.
func (e *env) gonePeers() []Peer { return convertPeers[Peer](e.links.Gone(e.cfg.RefusedFor)) }

// linkedCore lists the other core nodes to which a link is up, in order.
func (e *env) linkedCore() (nodes []string) {
	for node := range e.links.Sessions() {
		if node != e.me.Node && !IsGateway(node) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}
