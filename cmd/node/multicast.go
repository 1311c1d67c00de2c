package node

import (
	"innkeeper/channel"
	"innkeeper/channel/frame"
	"innkeeper/cluster/multicast"
	"innkeeper/cmd/node/attributes"
	"innkeeper/transport/admin"
)

// regionalGateways carries an owner's frames to gateways in other regions, and receives such frames. A stream is bound to the boot of
// its receiver, so its envelopes name no boot. Only nodes of level 3 have streams, so frames need no downgrade.
type regionalGateways struct {
	b     *boot
	node  *multicast.Node
	plain *gateways
	sends bool // this node is a core node with a region
}

func newRegionalGateways(b *boot) *regionalGateways {
	g := &regionalGateways{b: b, plain: &gateways{b, b.self()}}
	cfg := multicast.Config{Self: multicast.Peer(b.self()), Deliver: g.receive, Logger: b.log}
	if !b.isGateway() {
		cfg.Region = attributes.Of(&b.node.cfg).Region
	}
	g.node, g.sends = multicast.New(cfg), cfg.Region != ""
	return g
}

// forHost returns what the host sends through. Without a region, it bypasses this type.
func (g *regionalGateways) forHost() (channel.Gateways, channel.Multicaster) {
	if !g.sends {
		return g.plain, nil
	}
	return g, g
}

// ToGateway implements channel.Gateways.
func (g *regionalGateways) ToGateway(to frame.GatewayID, part uint32, epoch uint64, m frame.ToGateway) bool {
	return g.node.Send(multicast.Peer(to),
		func() []byte { return streamPayload(part, epoch, m) },
		func(multicast.Peer) bool { return g.plain.ToGateway(to, part, epoch, m) })
}

// Multicast implements channel.Multicaster.
func (g *regionalGateways) Multicast(to []frame.GatewayID, part uint32, epoch uint64, d *frame.Delivery) int {
	peers := make([]multicast.Peer, 0, 32)
	for _, id := range to {
		peers = append(peers, multicast.Peer(id))
	}
	return g.node.Multicast(peers,
		func() []byte { return streamPayload(part, epoch, d) },
		func(p multicast.Peer) bool { return g.plain.ToGateway(frame.GatewayID(p), part, epoch, d) })
}

func streamPayload(part uint32, epoch uint64, m frame.ToGateway) []byte {
	return frame.AppendToGateway(envelope{part: part, epoch: epoch}.append(make([]byte, 0, 256)), m)
}

func (g *regionalGateways) receive(from multicast.Peer, payload []byte) {
	e, body, err := openEnvelope(payload)
	var m frame.ToGateway
	if err == nil {
		m, err = frame.DecodeToGateway(body)
	}
	if err != nil {
		g.b.log.Error("malformed frame from another region; resetting the link", "peer", from.Node, "err", err)
	}
	if err != nil || !g.b.gateway.FromOwner(from.Node, e.part, e.epoch, m) {
		g.b.cluster.ResetLink(from.Node)
	}
}

func (g *regionalGateways) stats() admin.MulticastStats { return admin.MulticastStats(g.node.Stats()) }
