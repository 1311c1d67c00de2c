package cluster

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"
)

// kindMirror is the request with which a gateway node updates its mirror.
const kindMirror = 0xf8

// levelGateways is the feature level that core nodes need in order to serve gateway nodes.
const levelGateways = 3

// mirrorTimeout bounds one request for changes. It exceeds the time for which the source holds a request.
const mirrorTimeout = 10 * time.Second

// Mirror copies the view and the tables from core nodes to gateway nodes, whose Log shows the copy.
type Mirror interface {
	// ServeMirror answers a request on a core node.
	ServeMirror(ctx context.Context, request []byte) ([]byte, error)
	// UpdateMirror makes a gateway node's copy at least as new as that of the node which ask reaches. With wait, it blocks for a few
	// seconds if there is no change.
	UpdateMirror(ctx context.Context, wait bool, ask func(ctx context.Context, request []byte) ([]byte, error)) error
}

// gatewayNode is what a gateway node runs in place of Raft and gossip.
type gatewayNode struct {
	c       *Cluster
	turn    atomic.Uint32          // selects the upstream among the linked core nodes
	failure atomic.Pointer[string] // of the latest update of the mirror; nil after a success
}

func newGatewayNode(c *Cluster) *gatewayNode {
	g := &gatewayNode{c: c}
	g.turn.Store(crc32.ChecksumIEEE([]byte(c.me.Node)))
	return g
}

// upstream is the core node that feeds the mirror, or "" if none is linked.
func (g *gatewayNode) upstream() string {
	nodes := g.c.linkedCore()
	if len(nodes) == 0 {
		return ""
	}
	return nodes[g.turn.Load()%uint32(len(nodes))]
}

// follow keeps the mirror up to date by long polling, and moves on to the next core node after a failure.
func (g *gatewayNode) follow() {
	for ctx := g.c.ctx; ctx.Err() == nil; {
		err := g.update(ctx, g.upstream(), true)
		if err == nil {
			g.failure.Store(nil)
			continue
		}
		g.turn.Add(1)
		g.failure.Store(new(err.Error()))
		select {
		case <-ctx.Done():
		case <-time.After(retryEvery):
		}
	}
}

func (g *gatewayNode) update(ctx context.Context, source string, wait bool) error {
	if source == "" {
		return errors.New("no link with a core node")
	}
	if level := g.c.PeerLevel(source); level != 0 && level < levelGateways {
		return fmt.Errorf("node %s runs an older version, which does not support gateway nodes; upgrade all core nodes first", source)
	}
	return g.c.cfg.Mirror.UpdateMirror(ctx, wait, func(ctx context.Context, request []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
		defer cancel()
		return g.c.links.Request(ctx, source, kindMirror, request)
	})
}

// serveMirror refuses while this node has no lease, because its state may be stale. The leader always answers: it has to confirm
// grants, and may not have renewed its own lease yet.
func (c *Cluster) serveMirror(ctx context.Context, _ Peer, request []byte) ([]byte, error) {
	if !c.LeaseHeld() && !c.cfg.Log.IsLeader() {
		return nil, fmt.Errorf("core node %s has no contact with a majority of the cluster", c.me.Node)
	}
	return c.cfg.Mirror.ServeMirror(ctx, request)
}

// confirm brings the mirror up to date with the leader that has just granted a lease. The grant counts only if that succeeds, so a
// gateway node never serves with keys, revocations or owners that are older than its lease.
func (g *gatewayNode) confirm(ctx context.Context, leader string) error {
	return g.update(ctx, leader, false)
}

// obstacle says why this node must not ask for a lease, or "" if it may.
func (g *gatewayNode) obstacle(view *View) string {
	c := g.c
	if view.Level < levelGateways { // an older leader would add this node to the Raft group
		if failure := g.failure.Load(); failure != nil {
			return *failure
		}
		return "waiting for the state of the cluster"
	}
	// Every new owner waits for every member, so a gateway node that cannot reach one would keep partitions closed. A member therefore
	// lets its lease expire when an owner stays unreachable.
	if c.settled() && len(c.UnreachableOwners()) == 0 {
		return ""
	}
	for _, m := range view.core().Members {
		if m.State != Dead && c.links.Session(m.Node) == 0 {
			return fmt.Sprintf("no link with core node %s at %s, which must also be able to reach this node at %s", m.Node, m.Cluster, c.cfg.ClusterAdvertise)
		}
	}
	return ""
}

// mayAsk reports whether this node may send a renewal that is based on a view.
func (g *gatewayNode) mayAsk(view *View) bool {
	g.c.learn(view) // the leader would take a boot that it has forgotten for a new one
	return !g.c.dead.Load() && g.obstacle(view) == ""
}

// JoinObstacle says what keeps a gateway node from joining. It is "" if nothing does, and on a core node.
func (c *Cluster) JoinObstacle() string {
	if c.gateway == nil {
		return ""
	}
	return c.gateway.obstacle(c.cfg.Log.View())
}

// doubts reports whether a gateway node should ask another core node instead of the supposed leader. Raft does not tell it about a
// new leader, and the source of its mirror may be the old one.
func (r *renewer) doubts(leader string) bool {
	return r.asking[leader] > 0 || leader == r.declined && leader != r.hint
}
