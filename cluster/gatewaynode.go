package cluster

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"

	"innkeeper/actor/std/sleep"
	"innkeeper/cluster/gossip"
)

// kindMirror is the request with which a gateway node updates its mirror.
const kindMirror = 0xf8

// mirrorTimeout bounds one request for changes. It exceeds the time for which the source holds a request.
const mirrorTimeout = 10 * time.Second

// ErrMirrorLost is returned by Mirror.UpdateMirror if only a new boot can follow the core nodes.
var ErrMirrorLost = errors.New("the core nodes may have returned to an earlier state")

// Mirror copies the view and the tables from core nodes to gateway nodes, whose Log shows the copy.
type Mirror interface {
	// ServeMirror answers a request on a core node.
	ServeMirror(ctx context.Context, request []byte) ([]byte, error)
	// UpdateMirror makes a gateway node's copy at least as new as that of the node which ask reaches. With wait, it blocks for a few
	// seconds if there is no change.
	UpdateMirror(ctx context.Context, wait bool, ask func(ctx context.Context, request []byte) ([]byte, error)) error
}

// gatewayNode is the role of a node without Raft and gossip. It mirrors the view from a core node.
type gatewayNode struct {
	*env
	seedDirectory
	self    *localMember
	outages *linkOutages
	turn    atomic.Uint32          // selects the upstream among the linked core nodes
	failure atomic.Pointer[string] // of the latest update of the mirror; nil after a success
}

func newGatewayNode(e *env, self *localMember, outages *linkOutages) *gatewayNode {
	g := &gatewayNode{env: e, self: self, outages: outages}
	g.latest.Store(&seedResult{})
	g.turn.Store(crc32.ChecksumIEEE([]byte(e.me.Node)))
	serve(e.links, kindFromGatewayNode, g.serveFromGateway)
	return g
}

func (g *gatewayNode) start() error {
	g.tasks.Go(func() { g.seedDirectory.run(g.self, g.joinObstacle) })
	g.tasks.Go(g.follow)
	return nil
}

func (g *gatewayNode) stop(bool)                         {}
func (g *gatewayNode) linksWith(node string) bool        { return !IsGateway(node) || node == g.me.Node }
func (g *gatewayNode) joinObstacle() string              { return g.obstacle(g.cfg.Log.View()) }
func (g *gatewayNode) leaseAges() map[Peer]time.Duration { return nil }
func (g *gatewayNode) gossipAddr() string                { return "" }
func (g *gatewayNode) witnesses(view *View) []Peer       { return append(view.core().live(), g.me) }
func (g *gatewayNode) followsRaft() bool                 { return false }

// reconcile detects that this node has been removed. The mirror can skip the minute for which it was listed as dead.
func (g *gatewayNode) reconcile(*View, []gossip.Node) {
	seen := g.self.seen.Load() // before the view is read, because another goroutine may have set it from a later view than the caller's
	if _, ok := g.cfg.Log.View().Member(g.me.Node); !ok && seen {
		g.self.markDead("the cluster has removed it")
	}
}

// upstream is the core node that feeds the mirror, or "" if none is linked.
func (g *gatewayNode) upstream() string {
	nodes := g.linkedCore()
	if len(nodes) == 0 {
		return ""
	}
	return nodes[g.turn.Load()%uint32(len(nodes))]
}

// follow keeps the mirror up to date by long polling, and moves on to the next core node after a failure.
func (g *gatewayNode) follow() {
	for ctx := g.ctx; ctx.Err() == nil; {
		err := g.poll(ctx, g.upstream())
		if err == nil {
			g.failure.Store(nil)
			continue
		}
		if errors.Is(err, ErrMirrorLost) {
			g.self.markDead(err.Error())
		}
		g.turn.Add(1)
		g.failure.Store(new(err.Error()))
		sleep.For(ctx, retryEvery)
	}
}

// poll waits for changes on a core node.
func (g *gatewayNode) poll(ctx context.Context, source string) error {
	if source == "" {
		return errors.New("no link with a core node")
	}
	return g.cfg.Mirror.UpdateMirror(ctx, true, func(ctx context.Context, request []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, mirrorTimeout)
		defer cancel()
		return g.links.Request(ctx, source, kindMirror, request)
	})
}

// confirmGrant brings the mirror up to date with the leader that has just granted a lease, so that a gateway node never serves with
// keys, revocations or owners that are older than its lease.
func (g *gatewayNode) confirmGrant(ctx context.Context, _ answer, request requestFunc) error {
	fetch := func(ctx context.Context, body []byte) ([]byte, error) { return request(ctx, kindMirror, body) }
	return g.cfg.Mirror.UpdateMirror(ctx, false, fetch)
}

// obstacle says why this node must not ask for a lease, or "" if it may.
func (g *gatewayNode) obstacle(view *View) string {
	if len(view.Members) == 0 { // the mirror is still empty
		if failure := g.failure.Load(); failure != nil {
			return *failure
		}
		return "waiting for the state of the cluster"
	}
	// Every new owner waits for every member, so a gateway node that cannot reach one would keep partitions closed. A member therefore
	// lets its lease expire when an owner stays unreachable.
	if g.self.admitted() && len(g.outages.latest.Load().unreachableOwners) == 0 {
		return ""
	}
	for _, m := range view.core().Members {
		if m.State != Dead && g.links.Session(m.Node) == 0 {
			return fmt.Sprintf("no link with core node %s at %s, which must also be able to reach this node at %s", m.Node, m.Cluster, g.cfg.ClusterAdvertise)
		}
	}
	return ""
}

func (g *gatewayNode) mayRenew(view *View) bool {
	g.self.apply(view)
	g.reconcile(view, nil) // the leader would take a boot that it has removed for a new one
	return !g.self.dead.Load() && g.obstacle(view) == ""
}
