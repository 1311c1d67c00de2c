package cluster

import (
	"context"
	"net"

	"innkeeper/cluster/link"
	"innkeeper/cluster/protocol"
)

// newLinks creates the node's links.
func (c *Cluster) newLinks() *link.Manager {
	cfg := &c.cfg
	return link.New(link.Config{
		Self: link.Peer(c.me), Addr: cfg.ClusterAdvertise, ClusterID: c.self.clusterID,
		Net: cfg.Net, Logger: cfg.Logger, Boottime: cfg.Boottime, Turns: cfg.Turns,
		Changed: c.stateChanged, OnTwin: func(t link.Twin) bool { return c.twins.meet(t) }, Level: cfg.Level, Kinds: cfg.Kinds,
		Required: func() link.Requirement {
			view := cfg.Log.View()
			return link.Requirement{Level: view.Level, Release: view.LevelRelease}
		},
		Relay: cfg.Relay, CanRelay: func(node string) bool { return !IsGateway(node) },
		IsCore: func(node string) bool { return !IsGateway(node) }, IsControl: isControl,
		PingEvery: cfg.PingEvery, Timeout: cfg.LinkTimeout, QueueBytes: cfg.LinkQueueBytes, FrameMax: cfg.FrameMax,
	})
}

// isControl reports whether leases or placement depend on a kind of request.
func isControl(kind byte) bool {
	switch kind {
	case protocol.KindForward, protocol.KindDrain, protocol.KindTable, protocol.KindLimits, protocol.KindClock, protocol.KindDisk:
		return true
	}
	return kind >= kindReserved
}

// Congestion reports how far the links are behind, for flow control.
func (c *Cluster) Congestion() link.Congestion { return c.links.Congestion }

// serve registers the handler for requests of a kind.
func serve(links *link.Manager, kind byte, fn func(context.Context, Peer, []byte) ([]byte, error)) {
	links.HandleRequest(kind, func(ctx context.Context, from link.Peer, payload []byte) ([]byte, error) {
		return fn(ctx, Peer(from), payload)
	})
}

// standing is a link that is up.
type standing struct {
	boot    string
	session uint64
}

// sessions lists the links that are up, including the one to this node.
func sessions(links *link.Manager) map[string]standing {
	up := map[string]standing{}
	for node, s := range links.Sessions() {
		up[node] = standing{s.Boot, s.ID}
	}
	return up
}

// convertPeers converts between this package's Peer and that of package link.
func convertPeers[To, From ~struct{ Node, Boot string }](peers []From) (converted []To) {
	for _, p := range peers {
		converted = append(converted, To(p))
	}
	return converted
}

// RefusedAsOlder lists the nodes that were refused because of their version and have no connection now.
func (c *Cluster) RefusedAsOlder() []protocol.Node { return c.links.RefusedAsOlder() }

// PeerLevel is what the running process of another node understands; 0 while there is no connection from it.
func (c *Cluster) PeerLevel(node string) int { return c.links.PeerLevel(node) }

// Understands says whether a node knows a kind of frame: senders of a new kind ask first, and choose the old way meanwhile.
func (c *Cluster) Understands(node string, kind byte) bool {
	return c.links.Understands(node, kind)
}

// RaftListener yields the Raft connections of the cluster listener, from New on. Closing it closes nothing else.
func (c *Cluster) RaftListener() net.Listener { return c.links.RaftListener() }

// DialRaft connects to the Raft service of another node. It tries the link's addresses first, and then addr.
func (c *Cluster) DialRaft(ctx context.Context, node, addr string) (net.Conn, error) {
	return c.links.DialRaft(ctx, node, addr)
}

// ForwardListener yields the connections that gateway nodes open with DialForward. A core node must accept from it.
func (c *Cluster) ForwardListener() net.Listener { return c.links.ForwardListener() }

// DialForward connects to the ForwardListener of a linked node. The connection is closed when the link's session ends.
func (c *Cluster) DialForward(ctx context.Context, node string) (net.Conn, error) {
	return c.links.DialForward(ctx, node)
}
