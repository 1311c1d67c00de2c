package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"innkeeper/cluster/gossip"
	"innkeeper/cluster/link"
)

// coreNode is the role of a node that is a Raft server. It gossips, can bootstrap and lead the cluster, and serves gateway nodes.
type coreNode struct {
	*env
	directory
	self        *localMember
	agent       *gossip.Agent
	bootstrap   *bootstrapper
	coordinator *coordinator
}

func newCoreNode(e *env, self *localMember) (*coreNode, error) {
	n := &coreNode{env: e, self: self}
	agent, err := gossip.New(gossip.Config{
		Self: link.Peer(e.me), Advertise: e.cfg.GossipAdvertise, Listener: e.cfg.GossipListener, Packets: e.cfg.GossipPacket,
		Net: e.cfg.Net, Logger: e.log, Seeds: e.cfg.Join, Members: n.memberAddrs, RejoinEvery: e.cfg.RejoinEvery,
		ClusterID: self.clusterID, Changed: e.wake.reconciler.Raise,
	})
	if err != nil {
		return nil, err
	}
	n.directory, n.agent = agent, agent
	n.bootstrap = &bootstrapper{env: e, self: self, directory: agent}
	n.coordinator = newCoordinator(e, self, agent)
	serve(e.links, kindRenew, n.coordinator.serveRenewal)
	serve(e.links, kindLeave, n.coordinator.serveLeave)
	serve(e.links, kindWithdraw, n.coordinator.serveWithdrawal)
	serve(e.links, kindFound, n.bootstrap.serveProposal)
	if e.cfg.Mirror != nil {
		serve(e.links, kindMirror, n.serveMirror)
		serve(e.links, kindToGatewayNode, n.passToGateway)
	}
	return n, nil
}

func (n *coreNode) start() error {
	if n.cfg.BootstrapExpect == 1 && !n.cfg.Log.HasState() {
		if err := n.bootstrap.create([]Server{n.server()}); err != nil {
			return err
		}
	}
	if err := n.agent.Start(n.meta()); err != nil {
		return err
	}
	n.tasks.Go(n.coordinator.run)
	return nil
}

func (n *coreNode) stop(graceful bool) { n.agent.Close(graceful) }

func (n *coreNode) reconcile(_ *View, nodes []gossip.Node) {
	n.agent.Announce(n.meta())
	n.bootstrap.try(nodes)
	n.bootstrap.warnIfStuck()
}

func (n *coreNode) meta() gossip.Meta {
	return gossip.Meta{
		Version: link.Version, ClusterID: n.self.clusterID(), HasState: n.cfg.Log.HasState(), Expect: n.cfg.BootstrapExpect,
		Addr: n.cfg.ClusterAdvertise, Client: n.cfg.ClientAddr, Admin: n.cfg.AdminAddr,
	}
}

// memberAddrs lists the gossip addresses of the live members.
func (n *coreNode) memberAddrs() (addrs []netip.AddrPort) {
	for _, m := range n.cfg.Log.View().Members {
		if addr, err := netip.ParseAddrPort(m.Gossip); err == nil && m.State != Dead {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// serveMirror refuses while this node has no lease, because its state may be stale. The leader always answers: it has to confirm
// grants, and may not have renewed its own lease yet.
func (n *coreNode) serveMirror(ctx context.Context, _ Peer, request []byte) ([]byte, error) {
	if !n.self.leaseHeld() && !n.cfg.Log.IsLeader() {
		return nil, fmt.Errorf("core node %s has no contact with a majority of the cluster", n.me.Node)
	}
	return n.cfg.Mirror.ServeMirror(ctx, request)
}

func (n *coreNode) request(ctx context.Context, node string, kind byte, payload []byte) ([]byte, error) {
	return n.links.Request(ctx, node, kind, payload)
}

func (n *coreNode) linksWith(string) bool             { return true }
func (n *coreNode) upstream() string                  { return "" }
func (n *coreNode) joinObstacle() string              { return n.bootstrap.obstacle() }
func (n *coreNode) leaseAges() map[Peer]time.Duration { return n.coordinator.liveness.ages() }
func (n *coreNode) gossipAddr() string                { return n.agent.Addr().String() }
func (n *coreNode) mayRenew(*View) bool               { return true }
func (n *coreNode) witnesses(view *View) []Peer       { return view.core().live() }
func (n *coreNode) followsRaft() bool                 { return true }

func (n *coreNode) confirmGrant(ctx context.Context, grant answer, _ requestFunc) error {
	return n.awaitPermissions(ctx, grant.permissions)
}
