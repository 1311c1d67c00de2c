package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"

	"innkeeper/cluster/multicast"
)

const (
	// levelMulticast is the feature level that brought the kind and the service below.
	levelMulticast = 3

	kindMulticast    = 0xf6 // message: a frame of package multicast
	serviceMulticast = 'M'  // a forwarder's connection to another node of its region
)

// multicastNetwork is the cluster as package multicast sees it.
type multicastNetwork struct {
	links *links
	log   Log
}

// attachMulticast connects a node to the links, and returns the services that it adds to the cluster listener. The node may be nil.
func attachMulticast(node *multicast.Node, l *links, log Log) []service {
	if node == nil {
		return nil
	}
	node.Attach(multicastNetwork{l, log})
	l.handlers[kindMulticast] = func(from Peer, frame []byte) { node.Handle(multicast.Peer(from), frame) }
	return []service{{serviceMulticast, func(conn net.Conn) { node.Accept(l.ctx, conn) }}}
}

// Members implements multicast.Network.
func (n multicastNetwork) Members() (members []multicast.Member) {
	for _, m := range n.log.View().Members {
		if m.State != Dead {
			members = append(members, multicast.Member{Peer: multicast.Peer(m.Peer()), Region: m.Attributes.Region, Leaving: m.State == Leaving})
		}
	}
	return members
}

// Session implements multicast.Network.
func (n multicastNetwork) Session(peer multicast.Peer) uint64 {
	p := n.links.peer(peer.Node)
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session == 0 || p.out.boot != peer.Boot || min(n.links.level, p.in.level) < levelMulticast {
		return 0
	}
	return p.session
}

// Send implements multicast.Network.
func (n multicastNetwork) Send(node string, session uint64, header, payload []byte) bool {
	if len(header)+len(payload) > n.links.frameMax { // a chunked message has no prefix
		header, payload = nil, slices.Concat(header, payload)
	}
	return n.links.send(node, session, frameMessage, kindMulticast, header, payload)
}

// Reset implements multicast.Network.
func (n multicastNetwork) Reset(node string) {
	if p := n.links.peer(node); p != nil {
		p.reset()
	}
}

// Dial implements multicast.Network. It connects only to the committed addresses of members.
func (n multicastNetwork) Dial(ctx context.Context, peer multicast.Peer) (net.Conn, error) {
	m, ok := n.log.View().Member(peer.Node)
	if !ok || m.Boot != peer.Boot || m.State == Dead {
		return nil, fmt.Errorf("cluster: node %s is not a live member", peer.Node)
	}
	conn, _, err := dialService(ctx, n.links.net, []string{m.Cluster}, serviceMulticast)
	return conn, err
}
