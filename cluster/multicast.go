package cluster

import (
	"context"
	"fmt"
	"net"

	"innkeeper/cluster/link"
	"innkeeper/cluster/multicast"
)

const (
	kindMulticast    = 0xf6 // message: a frame of package multicast
	serviceMulticast = 'M'  // a forwarder's connection to another node of its region
)

// multicastNetwork is the cluster as package multicast sees it.
type multicastNetwork struct {
	links *link.Manager
	log   Log
}

// attachMulticast connects a node to the links, and returns the services that it adds to the cluster listener. The node may be nil.
func attachMulticast(ctx context.Context, node *multicast.Node, l *link.Manager, log Log) []link.Service {
	if node == nil {
		return nil
	}
	node.Attach(multicastNetwork{l, log})
	l.Handle(kindMulticast, func(from link.Peer, frame []byte) { node.Handle(multicast.Peer(from), frame) })
	return []link.Service{{First: serviceMulticast, Serve: func(conn net.Conn) { node.Accept(ctx, conn) }}}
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
	s := n.links.Status(peer.Node)
	if s.Boot != peer.Boot {
		return 0
	}
	return s.Session
}

// Send implements multicast.Network.
func (n multicastNetwork) Send(node string, session uint64, header, payload []byte) bool {
	return n.links.Send(node, session, kindMulticast, header, payload)
}

// Reset implements multicast.Network.
func (n multicastNetwork) Reset(node string) { n.links.Reset(node) }

// Dial implements multicast.Network. It connects only to the committed addresses of members.
func (n multicastNetwork) Dial(ctx context.Context, peer multicast.Peer) (net.Conn, error) {
	m, ok := n.log.View().Member(peer.Node)
	if !ok || m.Boot != peer.Boot || m.State == Dead {
		return nil, fmt.Errorf("cluster: node %s is not a live member", peer.Node)
	}
	return n.links.DialService(ctx, m.Cluster, serviceMulticast)
}
