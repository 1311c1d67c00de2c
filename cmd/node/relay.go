package node

import (
	"context"

	"innkeeper/cluster"
	"innkeeper/cluster/protocol"
	"innkeeper/transport/gateway"
	"innkeeper/transport/peers"
)

// newRelay connects this node's gateway to those of the other nodes.
func (b *boot) newRelay() *peers.Nodes {
	b.cluster.HandleRequest(protocol.KindRelay, func(ctx context.Context, _ cluster.Peer, request []byte) ([]byte, error) {
		return b.gateway.Relay().Answer(ctx, request)
	})
	return &peers.Nodes{
		Directory: b.peers,
		Request: func(ctx context.Context, node string, request []byte) ([]byte, error) {
			return b.cluster.Request(ctx, node, protocol.KindRelay, request)
		},
		TooOld: func(node string) bool {
			level := b.cluster.PeerLevel(node)
			return level != 0 && level < kindLevels[protocol.KindRelay]
		},
	}
}

// gatewayWithChannels serves the components that need both the local gateway and requests to owners.
type gatewayWithChannels struct {
	*gateway.Gateway
	*gateway.Channels
}

func (b *boot) gatewayWithChannels() gatewayWithChannels {
	return gatewayWithChannels{b.gateway, b.gateway.Channels()}
}
