package node

import (
	"net"
	"sync/atomic"

	"innkeeper/cmd/node/internal/apps"
	"innkeeper/cmd/node/internal/clusterview"
	"innkeeper/transport/egress"
)

// outboundFacts are the parts of the latest boot that the dialer consults. The dialer outlives boots.
type outboundFacts struct {
	view atomic.Pointer[clusterview.View]
	apps atomic.Pointer[apps.Index]
}

func (n *Node) newDialer() (*egress.Dialer, error) {
	policy, err := n.cfg.Outbound.Policy()
	if err != nil {
		return nil, err
	}
	c := egress.Config{Policy: policy, Dial: n.net.Dial, Resolver: n.opts.Resolver, IsCopy: n.copies.IsCopy, Nodes: n.knownNodes, Logger: n.log}
	c.IsOwn = func(app string) bool { return apps.IsOwn(n.outbound.apps.Load(), n.live.Load(), app) }
	if n.opts.Net == nil {
		c.Interfaces = net.InterfaceAddrs
		if c.Resolver == nil {
			c.Resolver = net.DefaultResolver
		}
	}
	return egress.New(c), nil
}

// shareApps lets the dialer look up the accounts of apps.
func (b *boot) shareApps() error {
	b.node.outbound.apps.Store(b.catalog.Apps)
	return nil
}

// knownNodes returns the listeners of this node and of all members. Dead members are included, because they listen again before they rejoin.
func (n *Node) knownNodes() []egress.Node {
	bound := n.addr.Load()
	nodes := []egress.Node{{Self: true, Admin: bound.admin, Cluster: bound.cluster}}
	if n.role.gossips {
		nodes[0].Gossip = bound.gossip
	}
	if view := n.outbound.view.Load(); view != nil {
		for _, m := range view.Store.View().Members {
			nodes = append(nodes, egress.Node{Admin: m.Admin, Cluster: m.Cluster, Gossip: m.Gossip})
		}
	}
	return nodes
}
