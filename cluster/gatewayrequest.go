package cluster

import (
	"context"
	"fmt"
	"hash/crc32"

	"innkeeper/cluster/link"
	"innkeeper/cluster/wire"
)

// Gateway nodes have no links with each other, so a core node passes on their requests, such as the one for a connection that resumes
// on another gateway node. The kinds are below kindReserved, so that these requests cannot crowd out lease renewals.
const (
	kindToGatewayNode   = 0xe0 // request to a core node: target, kind, payload → whether it was sent, answer
	kindFromGatewayNode = 0xe1 // request from a core node: sender, kind, payload → answer
)

// request reaches another gateway node through a core node. It tries the next core node only if the previous one has sent nothing, so
// the request is served at most once.
func (g *gatewayNode) request(ctx context.Context, node string, kind byte, payload []byte) ([]byte, error) {
	if g.linksWith(node) {
		return g.links.Request(ctx, node, kind, payload)
	}
	body := append(append(wire.AppendBytes(nil, node), kind), payload...)
	cores := g.linkedCore()
	first := crc32.ChecksumIEEE([]byte(g.me.Node+node)) >> 1
	for i := range uint32(len(cores)) {
		answer, err := g.links.Request(ctx, cores[(first+i)%uint32(len(cores))], kindToGatewayNode, body)
		if err == link.ErrBusy {
			continue
		}
		if err != nil {
			return nil, err
		}
		if r := newWireReader(answer); r.Bool() {
			return r.Rest, nil
		}
	}
	return nil, link.ErrDown
}

// passToGateway runs on the core node.
func (n *coreNode) passToGateway(ctx context.Context, from Peer, body []byte) ([]byte, error) {
	r := newWireReader(body)
	target := r.String(idMax)
	if r.Err != nil || !IsGateway(target) {
		return nil, errWire
	}
	if n.links.Session(target) == 0 {
		return wire.AppendBool(nil, false), nil
	}
	answer, err := n.links.Request(ctx, target, kindFromGatewayNode, append(appendPeer(nil, from), r.Rest...))
	return append(wire.AppendBool(nil, true), answer...), err
}

// serveFromGateway runs on the target.
func (g *gatewayNode) serveFromGateway(ctx context.Context, _ Peer, body []byte) ([]byte, error) {
	r := newWireReader(body)
	from, kind := r.peer(), r.Byte()
	if r.Err != nil {
		return nil, errWire
	}
	serve := g.links.RequestHandler(kind)
	if serve == nil || kind >= kindToGatewayNode {
		return nil, fmt.Errorf("cluster: no handler for requests of kind %d", kind)
	}
	return serve(ctx, link.Peer(from), r.Rest)
}
