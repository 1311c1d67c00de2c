package cluster

import (
	"context"
	"fmt"
	"hash/crc32"

	"innkeeper/cluster/link"
)

// Gateway nodes have no links with each other, so a core node passes on their requests, such as the one for a connection that resumes
// on another gateway node. The kinds are below kindReserved, so that these requests cannot crowd out lease renewals.
const (
	kindToGatewayNode   = 0xe0 // request to a core node: target, kind, payload → whether it was sent, answer
	kindFromGatewayNode = 0xe1 // request from a core node: sender, kind, payload → answer
)

// request sends a request to another gateway node. It tries the next core node only if the previous one has sent nothing, so the
// request is served at most once.
func (g *gatewayNode) request(ctx context.Context, node string, kind byte, payload []byte) ([]byte, error) {
	body := append(append(appendString(nil, node), kind), payload...)
	cores := g.c.linkedCore()
	first := crc32.ChecksumIEEE([]byte(g.c.me.Node+node)) >> 1
	for i := range uint32(len(cores)) {
		answer, err := g.c.links.Request(ctx, cores[(first+i)%uint32(len(cores))], kindToGatewayNode, body)
		if err == link.ErrBusy {
			continue
		}
		if err != nil {
			return nil, err
		}
		if r := (wireReader{b: answer}); r.bool() {
			return r.b, nil
		}
	}
	return nil, link.ErrDown
}

// passToGateway runs on the core node.
func (c *Cluster) passToGateway(ctx context.Context, from Peer, body []byte) ([]byte, error) {
	r := wireReader{b: body}
	target := r.string(idMax)
	if r.err != nil || !IsGateway(target) {
		return nil, errWire
	}
	if c.links.Session(target) == 0 {
		return appendBool(nil, false), nil
	}
	answer, err := c.links.Request(ctx, target, kindFromGatewayNode, append(appendPeer(nil, from), r.b...))
	return append(appendBool(nil, true), answer...), err
}

// serveFromGateway runs on the target.
func (c *Cluster) serveFromGateway(ctx context.Context, _ Peer, body []byte) ([]byte, error) {
	r := wireReader{b: body}
	from, kind := r.peer(), r.byte()
	if r.err != nil {
		return nil, r.err
	}
	serve := c.links.RequestHandler(kind)
	if serve == nil || kind >= kindToGatewayNode {
		return nil, fmt.Errorf("cluster: no handler for requests of kind %d", kind)
	}
	return serve(ctx, link.Peer(from), r.b)
}

// indirect reports whether this node and another one are both gateway nodes.
func (c *Cluster) indirect(node string) bool {
	return c.gateway != nil && IsGateway(node) && node != c.me.Node
}
